//! Reads the version of a manager.

use super::SetupError;
use super::error::read_optional;
use crate::home::Home;

/// Returns the version of the manager, such as `v4.14.7`.
///
/// # Errors
/// If the directory has no manager of Wazuh 4.x.
pub fn manager_version(home: &Home) -> Result<String, SetupError> {
    let of_json = |bytes: Vec<u8>| {
        let json: serde_json::Value = serde_json::from_slice(&bytes).ok()?;
        json["version"].as_str().map(str::to_owned)
    };
    // Managers without `VERSION.json` have the version in their start script.
    let of_script = |bytes: Vec<u8>| {
        let text = String::from_utf8_lossy(&bytes);
        text.lines().find_map(|line| line.strip_prefix("VERSION=")).map(|value| value.trim_matches('"').to_owned())
    };
    let version = match read_optional(&home.join("VERSION.json"))?.and_then(of_json) {
        Some(version) => Some(version),
        None => read_optional(&home.join("bin/wazuh-control"))?.and_then(of_script),
    };
    let wrong = |reason: String| Err(SetupError::content(home.path(), reason));
    match version.as_deref().map(|version| version.trim_start_matches('v')) {
        None => wrong("found no Wazuh manager; name its directory with --home".to_owned()),
        Some(version) if !version.starts_with("4.") => wrong(format!("this is Wazuh {version}, expected 4.x")),
        Some(_) if home.join("bin/wazuh-agentd").exists() => {
            wrong("this is a Wazuh agent, expected a manager".to_owned())
        }
        Some(version) => Ok(format!("v{version}")),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn version_comes_from_the_file_or_the_script() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().to_owned());
        assert!(manager_version(&home).unwrap_err().to_string().contains("--home"));
        fs::create_dir(home.join("bin")).unwrap();
        fs::write(home.join("bin/wazuh-control"), "#!/bin/sh\nVERSION=\"v4.9.2\"\n").unwrap();
        assert_eq!(manager_version(&home).unwrap(), "v4.9.2");
        fs::write(home.join("VERSION.json"), r#"{"version": "5.0.0"}"#).unwrap();
        assert!(manager_version(&home).unwrap_err().to_string().contains("Wazuh 5.0.0, expected 4.x"));
    }
}
