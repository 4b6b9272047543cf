//! Converts what an agent reports about itself to the type of the replicated state.

use muster_control::{AgentInfo, AgentVersion, OperatingSystem, Shared, ShortText};
use muster_wazuh::v5::{Host, HostSystem, Report};

/// Returns the information in a startup.
pub(crate) fn of_startup(version: AgentVersion) -> AgentInfo {
    AgentInfo { version: Some(named(version)), ..AgentInfo::default() }
}

/// Returns the information in a notify message.
pub(crate) fn of_notify(report: &Report) -> AgentInfo {
    let Host { architecture, ip, os, .. } = &report.host;
    AgentInfo {
        version: report.version.map(named),
        os: Shared::new(system(os, architecture)),
        address: label(ip),
        ..AgentInfo::default()
    }
}

/// Returns the report, or `None` if nothing in it is new.
pub(crate) fn if_changed(known: &AgentInfo, info: AgentInfo) -> Option<AgentInfo> {
    known.is_changed_by(&info).then_some(info)
}

/// Returns the version as 4.x agents report it.
fn named(version: AgentVersion) -> ShortText {
    ShortText::truncated(&format!("Wazuh {version}"))
}

fn system(os: &HostSystem, architecture: &Option<String>) -> OperatingSystem {
    let mut numbers = os.version.iter().flat_map(|version| version.split('.'));
    let mut number = || {
        let digits: String = numbers.next()?.chars().take_while(char::is_ascii_digit).collect();
        label(&Some(digits))
    };
    OperatingSystem {
        name: label(&os.name),
        version: label(&os.version),
        major: number(),
        minor: number(),
        platform: label(&os.platform),
        arch: label(architecture),
        ..OperatingSystem::default()
    }
}

fn label(text: &Option<String>) -> Option<ShortText> {
    text.as_deref().filter(|text| !text.is_empty()).map(ShortText::truncated)
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v5::ControlMessage;

    use super::*;

    #[test]
    fn agent_info_has_the_format_of_4_x_agents() {
        let body = br#"{"type":"notify","agent":{"version":"v5.0.1"},"host":{"hostname":"web-01",
            "architecture":"x86_64","ip":"10.0.0.5",
            "os":{"name":"Ubuntu","version":"22.04.3 LTS","platform":"ubuntu","type":"linux"}}}"#;
        let Ok(ControlMessage::Notify(report)) = ControlMessage::parse(body) else { panic!("not read") };
        let info = of_notify(&report);
        let text = |label: &Option<ShortText>| label.as_ref().map(ToString::to_string).unwrap_or_default();
        assert_eq!([&info.version, &info.address].map(text), ["Wazuh v5.0.1", "10.0.0.5"]);
        let OperatingSystem { name, version, major, minor, platform, arch, .. } = &*info.os;
        let texts = [name, version, major, minor, platform, arch].map(text);
        assert_eq!(texts, ["Ubuntu", "22.04.3 LTS", "22", "04", "ubuntu", "x86_64"]);
    }

    #[test]
    fn unchanged_agent_info_is_not_reported() {
        let known = of_startup(AgentVersion::new(5, 0, 0));
        assert_eq!(if_changed(&known, known.clone()), None);
        assert_eq!(if_changed(&known, of_notify(&Report::default())), None, "an empty report removes nothing");
        let newer = of_startup(AgentVersion::new(5, 0, 1));
        assert_eq!(if_changed(&known, newer.clone()), Some(newer));
    }
}
