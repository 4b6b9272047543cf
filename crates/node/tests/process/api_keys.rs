//! `muster api-keys`, and `MUSTER_TOKEN`.

use serde_json::json;

use crate::program::{Single, wait_for};
use crate::user::User;

#[test]
fn script_uses_a_key_until_it_is_revoked() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    // The cluster raises its feature level after the start.
    let create = "api-keys create ci --allow group:create,*:read --allow agent:restart=agent:group:web";
    let created = wait_for("the key", || Some(user.run(create)).filter(|output| output.status.success()));
    let token = String::from_utf8(created.stdout).unwrap();
    let script = |token: &str, line: &str| {
        let output = user.command(line).env("MUSTER_TOKEN", token).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let fails = |token: &str, line: &str, code: i32, cause: &str| {
        let (found, text) = script(token, line);
        assert!(found == code && text.contains(cause), "{line}: {found}: {text}");
    };

    let without_login = format!("--api 127.0.0.1:{} --ca data/tls/api.pem", single.port(0));
    assert_eq!(script(&token, &format!("groups create web {without_login}")).0, 0);
    let me = script(&token, "whoami").1;
    assert!(me.contains("wazuh (from MUSTER_TOKEN)") && me.contains("agent:restart on agent:group:web"), "{me}");
    assert!(!me.contains("administrator") && !me.contains("agent:delete") && !me.contains(token.trim()), "{me}");
    fails(&token, "roles create ops", 1, "permission denied");
    fails("", "groups list", 64, "MUSTER_TOKEN is empty");
    assert!(user.output("audit").contains("wazuh (key ci)"));
    user.output("audit verify");
    let listed = &user.json("api-keys list")[0];
    assert_eq!(listed["permissions"][1], json!({"actions": ["agent:restart"], "resources": ["agent:group:web"]}));

    user.output("api-keys revoke ci");
    fails(&token, "groups list", 64, "the cluster refused MUSTER_TOKEN");
    assert_eq!(user.json("api-keys list"), json!([]), "the key has not replaced the stored login");
}
