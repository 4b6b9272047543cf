use crate::base::{Action, FeatureLevel};
use crate::security::Resource;
use crate::testing::Script;

fn reads_node(script: &Script, user: &str) -> bool {
    let permissions = script.control.security().permissions_of(&script.author(user)).unwrap();
    permissions.authorize(Action::ClusterRead, Resource::Node(&"node-1".parse().unwrap())).is_ok()
}

#[test]
fn denial_of_a_manager_action_applies_from_level_12() {
    let mut script = Script::at_level(FeatureLevel::V0_7).with_first_user();
    script
        .user_with("denied", &[("deny", &["manager:read"], &["*:*:*"]), ("allow", &["cluster:read"], &["node:id:*"])]);
    script.user_with(
        "lifted",
        &[
            ("deny", &["manager:read", "manager:restart"], &["*:*:*"]),
            ("allow", &["cluster:read", "manager:read"], &["node:id:*", "*:*:*"]),
        ],
    );
    script.pass(1_000); // a change of roles revokes the tokens of its second
    assert!(reads_node(&script, "denied"));
    script.upgrade(FeatureLevel::NEWEST);
    assert!(!reads_node(&script, "denied") && reads_node(&script, "lifted"));
    script.control = script.control.restored();
    assert!(!reads_node(&script, "denied"));
}
