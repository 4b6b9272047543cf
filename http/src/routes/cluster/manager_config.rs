//! Settings of this node in the format of a Wazuh manager (`docs/internals/wazuh-api.md`, section 2.18).

use std::fmt::Write as _;
use std::time::Duration;

use muster_control::Control;
use serde_json::{Value, json};

use super::node_config::cluster_settings;
use crate::app::App;
use crate::config::ManagerSettings;
use crate::response::error_code::ErrorCode;

/// Elements that contain a list of elements with another name.
const LISTS: [(&str, &str); 1] = [("nodes", "node")];

/// Cipher suites of the enrollment port for TLS 1.2, in OpenSSL's syntax.
const CIPHERS: &str = "ECDHE+AESGCM:ECDHE+CHACHA20";

/// Returns a section of the active configuration of a component. It is empty if muster has no such settings. Returns
/// `None` if muster does not have the component.
///
/// Passwords are masked unless the caller may see secrets.
pub(crate) fn section(
    app: &App,
    control: &Control,
    (component, section): (&str, &str),
    sees_secrets: bool,
) -> Option<Value> {
    let settings = &app.config().manager;
    Some(match (component, section) {
        ("request", "remote") => json!({"remote": [remote(settings)]}),
        ("request", "global") => json!({"global": {"remoted": global(settings, in_seconds)}}),
        ("monitor", "global") => json!({"monitord": global(settings, in_seconds)}),
        ("auth", _) => {
            let mut content = json!({"auth": auth(settings, control, in_seconds)});
            if let Some(password) = settings.required_password(control) {
                let shown = if sees_secrets { password } else { "*****" };
                content["authd.pass"] = Value::String(shown.to_owned());
            }
            content
        }
        ("com", "active-response") => json!({"active-response": active_response()}),
        ("com", "logging") => json!({"logging": logging(settings)}),
        ("com", "cluster") => serde_json::to_value(cluster_settings(app, control)).ok()?,
        ("request", "internal") => json!({"internal": {"remoted": {}}}),
        ("com" | "monitor" | "request" | "wazuh-db", _) => json!({}),
        _ => return None,
    })
}

/// Returns all settings, as the configuration file of a Wazuh manager would contain them. `selection` selects one section, and
/// one field of it.
///
/// # Errors
/// If there is no such section or field.
pub(crate) fn whole(app: &App, control: &Control, selection: (Option<&str>, Option<&str>)) -> Result<Value, ErrorCode> {
    let settings = &app.config().manager;
    let mut sections = json!({
        "global": global(settings, as_text),
        "remote": [remote(settings)],
        "auth": auth(settings, control, as_text),
        "cluster": cluster_settings(app, control),
        "active-response": active_response(),
        "logging": logging(settings),
    });
    let (Some(section), field) = selection else { return Ok(sections) };
    let content = sections.get_mut(section).map(std::mem::take).ok_or(ErrorCode::NoSection)?;
    let Some(field) = field else { return Ok(json!({section: content})) };
    let place = if let Value::Array(items) = &content { items.first() } else { Some(&content) };
    let value = place.and_then(|place| place.get(field)).ok_or(ErrorCode::NoField)?;
    Ok(json!({section: {field: value}}))
}

/// Returns the sections as the configuration file of a Wazuh manager.
pub(crate) fn file(sections: &Value) -> String {
    let mut text =
        "<!-- Settings of a muster node in the format of Wazuh. The API cannot change them. -->\n".to_owned();
    element(&mut text, "ossec_config", sections, 0);
    text
}

fn element(text: &mut String, name: &str, value: &Value, depth: usize) {
    let indent = "  ".repeat(depth);
    let list = LISTS.iter().find(|(list, _)| *list == name);
    // Writing to a `String` never fails.
    match (value, list) {
        (Value::Object(fields), _) => {
            _ = writeln!(text, "{indent}<{name}>");
            fields.iter().for_each(|(name, value)| element(text, name, value, depth + 1));
            _ = writeln!(text, "{indent}</{name}>");
        }
        (Value::Array(items), Some((_, item))) => {
            _ = writeln!(text, "{indent}<{name}>");
            items.iter().for_each(|value| element(text, item, value, depth + 1));
            _ = writeln!(text, "{indent}</{name}>");
        }
        (Value::Array(items), None) if items.iter().any(|item| matches!(item, Value::Object(_))) => {
            items.iter().for_each(|value| element(text, name, value, depth));
        }
        (plain, _) => _ = writeln!(text, "{indent}<{name}>{}</{name}>", quick_xml::escape::escape(scalar(plain))),
    }
}

fn scalar(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(scalar).collect::<Vec<_>>().join(",").to_lowercase(),
        Value::Bool(flag) => yes_no(*flag).to_owned(),
        other => other.to_string(),
    }
}

const fn yes_no(flag: bool) -> &'static str {
    if flag { "yes" } else { "no" }
}

/// Returns a time as a running daemon reports it.
fn in_seconds(duration: Duration) -> Value {
    Value::Number(duration.as_secs().into())
}

/// Returns a time as the configuration file has it.
fn as_text(duration: Duration) -> Value {
    Value::String(format!("{}s", duration.as_secs()))
}

fn remote(settings: &ManagerSettings) -> Value {
    let protocols = [(settings.tcp, "TCP"), (settings.udp, "UDP")];
    let protocols: Vec<&str> = protocols.iter().filter(|(is_on, _)| *is_on).map(|(_, name)| *name).collect();
    let mut remote = json!({
        "connection": "secure",
        "ipv6": yes_no(settings.channel.is_ipv6()),
        "protocol": protocols,
        "port": settings.channel.port().to_string(),
        "queue_size": "0", // events wait in the spool instead
        "agents": {"allow_higher_versions": yes_no(settings.allow_higher_versions)},
        "connection_overtake_time": settings.connection_overtake_time.as_secs(),
    });
    if !settings.channel.ip().is_unspecified() {
        remote["local_ip"] = Value::String(settings.channel.ip().to_string());
    }
    remote
}

fn global(settings: &ManagerSettings, time: fn(Duration) -> Value) -> Value {
    json!({
        "agents_disconnection_alert_time": time(Duration::ZERO),
        "agents_disconnection_time": time(settings.disconnection_time),
    })
}

fn auth(settings: &ManagerSettings, control: &Control, time: fn(Duration) -> Value) -> Value {
    let (force, [certificate, key]) = (&settings.force, &settings.enrollment_files);
    let disconnected_for = Duration::from_millis(force.disconnected_for.map_or(0, |duration| duration.get()));
    let mut auth = json!({
        "port": settings.enrollment.port(),
        "disabled": "no",
        "remote_enrollment": "yes",
        "ipv6": yes_no(settings.enrollment.is_ipv6()),
        "use_source_ip": yes_no(settings.use_source_ip),
        "purge": "no",
        "use_password": yes_no(settings.required_password(control).is_some()),
        "ssl_verify_host": yes_no(settings.verify_host),
        "ssl_auto_negotiate": "no",
        "ciphers": CIPHERS,
        "ssl_manager_cert": certificate,
        "ssl_manager_key": key,
        "key_request": {"enabled": "no"},
        "force": {
            "enabled": yes_no(force.enabled),
            "key_mismatch": yes_no(force.key_mismatch),
            "disconnected_time": {
                "enabled": yes_no(force.disconnected_for.is_some()),
                "value": time(disconnected_for),
            },
            "after_registration_time": time(Duration::from_millis(force.registered_for.get())),
        },
        "agents": {"allow_higher_versions": yes_no(settings.allow_higher_versions)},
    });
    if let Some(file) = &settings.agent_ca_file {
        auth["ssl_agent_ca"] = Value::String(file.clone());
    }
    auth
}

fn active_response() -> Value {
    json!({"disabled": "no"})
}

fn logging(settings: &ManagerSettings) -> Value {
    json!({"plain": yes_no(!settings.logs_json), "json": yes_no(settings.logs_json)})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_has_one_element_for_each_setting() {
        let settings = ManagerSettings::default();
        let sections = json!({"remote": [remote(&settings)], "cluster": {"nodes": ["a", "b<c"], "disabled": false}});
        let text = file(&sections);
        for line in [
            "  <remote>\n",
            "    <protocol>tcp,udp</protocol>\n",
            "    <agents>\n      <allow_higher_versions>no</allow_higher_versions>\n    </agents>\n",
            "    <nodes>\n      <node>a</node>\n      <node>b&lt;c</node>\n    </nodes>\n",
            "    <disabled>no</disabled>\n",
        ] {
            assert!(text.contains(line), "{line}{text}");
        }
    }
}
