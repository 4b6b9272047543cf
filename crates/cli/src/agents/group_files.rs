//! `muster agents files`: the merged configuration of an agent.

use muster_api::groups::merged::{
    AgentConfPart, AgentGroupFile, AgentGroupFiles, AgentGroupVersion, GetAgentGroupFiles,
};

use super::selection::AgentArgs;
use crate::output::{Column, ResultOutput, cell, table};

const FILES: [Column<AgentGroupFile>; 5] = [
    ("FILE", |file| cell(&file.path)),
    ("GROUP", |file| cell(&file.group)),
    ("VERSION", |file| cell(&file.version)),
    ("BYTES", |file| cell(&file.bytes)),
    ("OVERRIDES", |file| cell(&file.overrides)),
];

pub(super) async fn run(args: &AgentArgs<ResultOutput>) -> anyhow::Result<()> {
    let (mut client, id, _) = args.log_in().await?;
    let response = client.send(GetAgentGroupFiles::request(id).keep_json()).await?;
    args.output.print(&response, &description(&response.value))
}

fn description(merged: &AgentGroupFiles) -> String {
    let groups: Vec<String> = merged.groups.iter().map(group).collect();
    let has_files = merged.checksum.is_some() && merged.checksum == merged.reported_checksum;
    let report = if has_files { "has reported these files" } else { "has not reported these files" };
    let parts: String = merged.agent_conf.iter().map(part).collect();
    let files = if merged.files.is_empty() { String::new() } else { format!("\n{}", table(&merged.files, &FILES)) };
    format!("groups: {}\nagent {} {report}\n{parts}{files}", cell(&groups.join(", ")), merged.agent)
}

fn group(group: &AgentGroupVersion) -> String {
    let name = &group.group;
    match group.version {
        Some(version) if group.staged => format!("{name} (version {version}, staged)"),
        Some(version) => format!("{name} (version {version})"),
        None if group.readable => name.clone(),
        None => format!("{name} (no permission to read it)"),
    }
}

fn part(AgentConfPart { group, version, bytes, text }: &AgentConfPart) -> String {
    let text = match text {
        Some(text) => text.trim_end().to_owned(),
        None => format!("<!-- {bytes} bytes: muster groups show {group} agent.conf --version {version} -->"),
    };
    format!("\n<!-- agent.conf of {group}, version {version} -->\n{text}\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_part_names_its_group_and_version() {
        let merged = json!({
            "agent": "001", "checksum": "b", "reported_checksum": "a", "files": [], "index": 1,
            "groups": [
                { "group": "secret", "staged": false, "readable": false },
                { "group": "web", "version": 4, "staged": true, "readable": true },
            ],
            "agent_conf": [{ "group": "web", "version": 4, "bytes": 16, "text": "<agent_config/>\n" }],
        });
        let expected = "\
groups: secret (no permission to read it), web (version 4, staged)
agent 001 has not reported these files

<!-- agent.conf of web, version 4 -->
<agent_config/>
";
        assert_eq!(description(&serde_json::from_value(merged).unwrap()), expected);
    }
}
