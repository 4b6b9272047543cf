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
        ("labels", "join and leave without end"),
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
