//! The check knows the usual options of each section. `options.txt` has one section on each line.

use muster_wazuh::agent_conf::{AgentConf, Finding};

#[test]
fn usual_options_are_known() {
    for line in include_str!("options.txt").lines() {
        let (start, options) = line.split_once(": ").expect("a section and its options");
        let end = start.split(' ').next().expect("a name");
        for option in options.split(' ') {
            let conf = format!("<agent_config><{start}><{option}/></{end}></agent_config>");
            let findings = AgentConf::parse(conf.as_bytes()).expect(&conf).check();
            let is_unknown =
                |finding: &Finding| finding.message.contains("unknown") && finding.option.ends_with(option);
            assert!(!findings.list().iter().any(is_unknown), "{conf}: {findings:?}");
        }
    }
}
