use super::*;

fn refusal(text: &str) -> String {
    compile(text).unwrap_err().detail().to_owned()
}

#[test]
fn refusal_names_the_field_its_place_and_the_reason() {
    for (field, reason) in [
        ("status", "changes with the connection"),
        ("lastKeepAlive", "changes with the connection"),
        ("node_name", "changes with the connection"),
        ("group", "depends on the groups"),
        ("mergedSum", "depends on the groups"),
        ("labels", "join and leave in a loop"),
        ("id", "describes the registration"),
        ("colour", "no such field"),
    ] {
        let refusal = refusal(&format!("name~a;{field}=1"));
        let parts = ["at character 8", &format!("cannot use '{field}'"), reason, "use name, ip"];
        assert!(parts.iter().all(|part| refusal.contains(part)), "{refusal}");
    }
}

#[test]
fn rule_is_limited_in_bytes_and_conditions() {
    let of_bytes = |bytes: usize| format!("name={}", "a".repeat(bytes - 5));
    assert_eq!(compile(&format!(" {}\r\n", of_bytes(1_024))).unwrap().text(), of_bytes(1_024));
    assert!(refusal(&of_bytes(1_025)).contains("1024 bytes"));
    let of_conditions = |count: usize| vec!["ip~1"; count].join(",");
    assert_eq!(compile(&of_conditions(100)).unwrap().conditions(), 100);
    assert!(refusal(&of_conditions(101)).contains("100 conditions"));
    assert!(refusal(" \n").contains("empty"));
}

#[test]
fn foreign_syntax_is_refused_with_the_form_that_works() {
    let joined = [
        "a and b",
        "name=web-01 OR name=web-02",
        "os.platform=windows and name~dc-",
        "os.platform!=ubuntu or debian",
        "os.platform=windows && name~dc-",
        "os.platform=windows name~dc-",
        "os.uname~Linux || name~dc-",
        "name~web|dc",
        r"name~web\|dc",
        "name=web-01,web-02",
    ];
    let patterns = ["name~^web-", "name~-01$", "name~web-[0-9]+", "name=web-0?", "name~web*", "os.name~^Win"];
    for (rules, advice) in [
        (&joined[..], "; for AND or , for OR"),
        (&patterns, "name=web-* for 'begins with', name=*-01 for 'ends with'"),
        (&["name=`web-*`", "name~`^web-`", "name!=web 01", "name~web+"], "no name can contain"),
        (&["name=\"web-01\"", "os.name='Ubuntu'", "name=\u{201c}web\u{201d}"], "the quotes"),
        (&["os.platform=windows ; name~dc", "name= web"], "the spaces"),
        (&["ip=10.1.", "ip!=10.1.0.0/33", "ip=10.1.0.1-10.1.0.9", "ip=2001:db8:*"], "such as 10.1.0.0/16"),
        (&["name=*a*b*c*d*"], "at most 4 wildcards"),
        (&["name=all", "name~web;os.name!=all"], "would be ignored"),
        (&["os.name!=null"], "write os.name~_"),
        (&["os.name!=`Win*`"], "only without backquotes"),
    ] {
        rules.iter().for_each(|rule| assert!(refusal(rule).contains(advice), "{rule}: {}", refusal(rule)));
    }
}

#[test]
fn values_that_agents_report_need_no_extension() {
    for rule in [
        "os.name=Red Hat Enterprise Linux; name~or",
        "os.uname~|5.15.0-91-generic |#101~20.04.1-Ubuntu",
        "os.uname~[Ver: 10.0",
        "os.name=`Search and Rescue *`",
        "version>4.10 ;registerIP=ANY",
        "ip=[2001:db8::5],ip=10.0.0.5/32,registerIP=`10.0.0.0/8`",
    ] {
        assert!(!compile(rule).unwrap().is_extended(), "{rule}");
    }
}
