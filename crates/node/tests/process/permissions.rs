//! The commands for roles, policies, role mappings and security settings.

use serde_json::{Value, json};

use crate::program::Single;
use crate::user::User;

/// Returns the object with a name in a list.
fn named(user: &User<'_>, command: &str, name: &str) -> Value {
    let list = user.json(&format!("{command} list"));
    let is_named = |object: &&Value| object["name"] == name || object["username"] == name;
    list.as_array().expect("a list").iter().find(is_named).cloned().unwrap_or_default()
}

#[test]
fn a_user_gets_the_permissions_of_its_roles_in_their_order() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let error = user.error("policies create p --action group:craete --resource *:*:*", 1);
    assert!(error.contains("(did you mean group:create?)"), "{error}");
    let allow = user.json("policies create may --action group:create --resource *:*:*")["id"].clone();
    let deny = user.json("policies create may-not --action group:create --resource *:*:* --effect deny")["id"].clone();
    user.json("roles create maker --policy may,may-not");
    user.write("password", "Secret.123\n");
    user.json("users create alice --new-password-file password --role readonly");
    user.json("users set-roles alice maker readonly");
    let alice = "--user alice --password-file password";
    assert_eq!(user.json(&format!("whoami {alice}"))["roles"], json!(["maker", "readonly"]));
    user.error(&format!("groups create web {alice}"), 1);

    user.json("roles set-policies maker may-not may");
    assert_eq!(named(&user, "roles", "maker")["policies"], json!([deny, allow]));
    user.output(&format!("groups create web {alice}"));
    user.json("policies change may --name may-read --action security:create");
    user.error(&format!("groups create db {alice}"), 1);
    assert_eq!(named(&user, "policies", "may-read")["policy"]["resources"], json!(["*:*:*"]));

    let role = user.json("roles rename maker builder")["id"].clone();
    user.json(r#"role-mappings create ops --rule {"FIND":{"team":"ops"}} --role readonly"#);
    let misspelt = user.error(r#"role-mappings change ops --rule {"FNID":{"team":"dev"}}"#, 0);
    assert!(misspelt.contains("warning: the rule is not valid"), "{misspelt}");
    assert!(
        !user.error(r#"role-mappings change ops --rule {"FIND":{"team":"dev"}} --role builder"#, 0).contains("rule")
    );
    user.json("role-mappings change ops --source run_as");
    let mapping = named(&user, "role-mappings", "ops");
    assert_eq!(mapping["source"], "run_as");
    assert_eq!((&mapping["roles"], &mapping["rule"]["FIND"]["team"]), (&json!([role]), &json!("dev")));
    user.json("users run-as alice on");
    user.json("users set-roles alice --none");
    let alice = named(&user, "users", "alice");
    assert_eq!((&alice["allow_run_as"], &alice["roles"]), (&json!(true), &json!([])));

    for (command, name) in [("role-mappings", "ops"), ("roles", "builder"), ("policies", "may-not")] {
        assert!(user.error(&format!("{command} remove {name}"), 64).contains("set --yes"));
        assert_eq!(user.json(&format!("{command} remove {name} --yes")), json!({ "removed": [name] }));
        assert_eq!(named(&user, command, name), Value::Null);
    }
}

#[test]
fn differences_from_wazuh_end_with_their_advice() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let differences = || -> Vec<String> {
        serde_json::from_value(user.json("security differences")["differences"].take()).expect("a list of texts")
    };
    assert_eq!(differences(), [""; 0], "the reserved objects have none");
    user.json("policies create editor --action manager:update_config --resource *:*:* --effect allow");
    user.json("roles create ops --policy editor");
    user.json(r#"role-mappings create ops --rule {"FIND":{"team":"r'ops-*'"}} --role ops --source run_as"#);

    let [mapping, policy] = differences().try_into().expect("two differences");
    let (_, rule) = mapping.split_once("use this rule: ").expect("a replacement");
    let (_, command) = policy.split_once(": muster ").expect("a command");
    user.json(&command.replace('\'', ""));
    user.json("roles set-policies ops editor allow_cluster_update_config");
    user.json(&format!("role-mappings change ops --rule {rule}"));
    assert_eq!(differences(), [""; 0]);
}

#[test]
fn security_settings_are_changed_and_tokens_revoked() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let settings = || {
        let status = user.json("security status");
        json!([status["auth_token_exp_timeout"], status["rbac_mode"]])
    };
    assert!(user.error("security configure --rbac-mode black", 64).contains("allow every action"));
    user.json("security configure --token-lifetime 1h --rbac-mode black --yes");
    assert_eq!(settings(), json!([3600, "black"]));
    user.json("security reset --yes");
    assert_eq!(settings(), json!([900, "white"]));

    user.json("security revoke-tokens --yes");
    user.write("data/passwords.toml", "");
    assert!(user.error("whoami", 64).contains("the login has expired"));
}
