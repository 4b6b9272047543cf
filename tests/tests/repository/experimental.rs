//! Support for Wazuh 5.x has not run with an official agent. Each place at which users start to use it says so.

use std::fs;

use crate::workspace::root;

const ENTRANCES: [&str; 12] = [
    "README.md",
    "api/src/commands/new_command.rs",
    "api/src/wazuh/enrollment_tokens.rs",
    "cli/src/agents.rs",
    "console/src/pages/add_agent.tsx",
    "console/src/pages/settings/tokens.tsx",
    "console/src/ui/command_dialog.tsx",
    "deploy/compose.yaml",
    "deploy/muster.example.toml",
    "docs/guide/agents.md",
    "docs/reference/wazuh-api.md",
    "node/src/dev/text.rs",
];

#[test]
fn wazuh_5_is_marked_as_experimental() {
    for file in ENTRANCES {
        let text = fs::read_to_string(root().join(file)).unwrap().to_lowercase();
        assert!(text.split("\n\n").any(|part| part.contains("5.x") && part.contains("experimental")), "{file}");
    }
}
