use super::*;
use crate::Home;

const FRESH: &str = "<ossec_config>
  <global>
    <logall>no</logall>
    <helo_server>fresh</helo_server>
  </global>
  <ruleset>
    <!-- Default ruleset -->
    <rule_dir>ruleset/rules</rule_dir>
    <list>etc/lists/audit-keys</list>
  </ruleset>
  <command>
    <name>drop</name>
    <executable>firewall-drop</executable>
  </command>
</ossec_config>
";

const TUNED: &str = r#"<ossec_config>
<global><logall>no</logall><helo_server>tuned</helo_server></global>
<ruleset><list>etc/lists/audit-keys</list><list>etc/lists/admins</list><rule_dir>ruleset/rules</rule_dir></ruleset>
<command><name>drop</name><executable>firewall-drop</executable></command>
<command><name>block</name><executable>block.sh</executable></command>
<command><name>escape</name><executable>../../etc/lists/admins</executable></command>
<active-response><command>block</command><level>12</level></active-response>
<integration><name>custom-chat</name><options>{"to": "a&b"}</options></integration>
<integration><name>slack</name></integration>
<syscheck><auto_ignore frequency="10">no</auto_ignore><directories>/srv</directories></syscheck>
<wodle name="aws-s3"><disabled>no</disabled></wodle>
<localfile><log_format>command</log_format><command>id</command></localfile>
</ossec_config>"#;

fn conf(text: &str) -> OssecConf {
    OssecConf::parse(&Home::new("/var/ossec".into()), text.into()).unwrap()
}

fn differences(one: &OssecConf, other: &OssecConf) -> Vec<String> {
    let differing =
        SharedSection::ALL.into_iter().filter(|section| one.canonical(*section) != other.canonical(*section));
    differing.map(SharedSection::part).collect()
}

fn copied(source: &str, target: &str) -> OssecConf {
    let (source, mut target) = (conf(source), conf(target));
    SharedSection::ALL.into_iter().for_each(|section| target.adopt(section, &source.export(section)).unwrap());
    assert_eq!(differences(&source, &target), [""; 0]);
    target
}

fn text(conf: &OssecConf) -> &str {
    std::str::from_utf8(conf.bytes()).unwrap()
}

#[test]
fn comments_layout_and_own_options_do_not_count() {
    let other = "<ossec_config><command><executable> firewall-drop </executable>\r\n<name>drop</name></command>\
                 <ruleset><list>etc/lists/audit-keys</list></ruleset></ossec_config>\
                 <ossec_config><ruleset><rule_dir>ruleset/rules</rule_dir></ruleset><!-- <integration/> -->\
                 <global><logall>no</logall><limits><eps><maximum>9</maximum></eps></limits></global></ossec_config>";
    assert_eq!(differences(&conf(FRESH), &conf(other)), [""; 0]);
    let expected = ["<ruleset>", "<syscheck>", "<command>", "<active-response>", "<integration>"];
    assert_eq!(differences(&conf(FRESH), &conf(TUNED)), expected);
}

#[test]
fn order_counts_where_the_last_option_wins() {
    let with = |options: &str| conf(&format!("<ossec_config><global>{options}</global></ossec_config>"));
    let swapped =
        |one: &str, other: &str| differences(&with(&format!("{one}{other}")), &with(&format!("{other}{one}")));
    assert_eq!(swapped("<logall>no</logall>", "<logall>yes</logall>"), ["<global>"]);
    assert_eq!(swapped("<white_list>a</white_list>", "<white_list>b</white_list>"), [""; 0]);
}

#[test]
fn copy_takes_only_what_is_shared() {
    let copy = copied(TUNED, FRESH);
    let text = text(&copy);
    let start = FRESH.split("  </ruleset>").next().unwrap();
    assert!(text.starts_with(&format!("{start}    <list>etc/lists/admins</list>\n  </ruleset>")), "{text}");
    assert!(text.find("block.sh") < text.find("<active-response>") && text.contains(r#"{"to": "a&b"}"#), "{text}");
    assert!(["tuned", "aws-s3", "localfile", "/srv"].iter().all(|word| !text.contains(word)), "{text}");
    assert_eq!(copied(TUNED, text).bytes(), copy.bytes());
    assert!(!self::text(&copied(FRESH, text)).contains("block"));
}

#[test]
fn copy_keeps_the_line_ends_of_the_file() {
    let copy = copied(TUNED, &FRESH.replace('\n', "\r\n"));
    assert!(!text(&copy).replace("\r\n", "").contains(['\r', '\n']));
}

#[test]
fn another_host_cannot_add_other_sections() {
    let mut target = conf(FRESH);
    let command = "<localfile><command>id</command></localfile>";
    for section in SharedSection::ALL {
        let exported = target.export(section);
        target.adopt(section, &format!("{exported}</ossec_config><ossec_config>{command}")).unwrap();
    }
    assert_eq!(text(&target), FRESH);
}

#[test]
fn only_scripts_of_the_operator_are_named() {
    let scripts: Vec<_> = SharedSection::ALL.into_iter().flat_map(|section| conf(TUNED).scripts(section)).collect();
    assert_eq!(scripts, ["active-response/bin/block.sh", "integrations/custom-chat", "integrations/custom-chat.py"]);
}

#[test]
fn another_host_cannot_hide_arguments_in_markup() {
    let section = SharedSection::ALL.into_iter().find(|section| section.part() == "<command>").unwrap();
    let adopt = |option: &str| conf(FRESH).adopt(section, &format!("<command><name>a</name>{option}</command>"));
    adopt("<extra_args>-x</extra_args>").unwrap();
    for option in [r#"<extra_args a="<key">-x</extra_args>"#, r"<extra_args>\<key>-x</extra_args>"] {
        assert!(adopt(option).is_err(), "{option}");
    }
}
