//! Fuzz target for group configurations that API clients upload.

use muster_wazuh::agent_conf::{AgentConf, Severity, from_upload};

/// Checks an `agent.conf`, as a file for agents and as an upload.
pub fn agent_conf(bytes: &[u8]) {
    read(bytes);
    let Ok(body) = std::str::from_utf8(bytes) else { return };
    let Ok(upload) = from_upload(body) else { return };
    let lines = |text: &str| text.matches('\n').count();
    // A reference such as `&#10;` becomes a line feed.
    let has_references = body.contains("&#");
    assert!(has_references || lines(&upload.text) == lines(body), "findings would name another line than the client's");
    assert!(upload.is_xml || upload.text == body, "a text that is not XML was changed");
    read(upload.text.as_bytes());
}

fn read(bytes: &[u8]) {
    let Ok(conf) = AgentConf::parse(bytes) else { return };
    let findings = conf.check();
    let report = findings.report(Severity::Ignored, usize::MAX);
    assert_eq!(report.is_empty(), findings.worst().is_none(), "a file is refused without a reason");
    if let Ok(blocks) = conf.to_json() {
        assert!(blocks.iter().all(|block| block["filters"].is_object() && block["config"].is_object()));
    }
}
