//! Translates the options of remoted and authd to settings of muster.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use muster_wazuh::agent_conf::Element;

use super::is_syslog;
use crate::home::Home;
use crate::setup::Settings;
use crate::setup::settings::duration;
use crate::setup::xml_file::{XmlFile, option, value};

/// Default of `<agents_disconnection_time>` in seconds.
const DISCONNECTION_TIME: u64 = 900;

/// Option with an invalid value.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: <{name}> is {found:?}, expected {expected}")]
pub(super) struct InvalidValue {
    line: usize,
    name: String,
    found: String,
    expected: &'static str,
}

type Result<T> = std::result::Result<T, InvalidValue>;

pub(super) fn translate(file: &XmlFile, home: &Home, settings: &mut Settings) -> Result<()> {
    let secure = file.sections("remote").into_iter().find(|block| !is_syslog(block));
    let blocks = file.sections("auth");
    // Without a block for agents, muster has taken over before. That is why authd is disabled.
    enrollment(&blocks, secure.is_some(), home, settings)?;
    if let Some(secure) = &secure {
        channel(secure, settings)?;
        let higher = |block: Option<&Element>| {
            block.and_then(|block| option(block, "agents")).map_or(Ok(None), |one| flag(one, "allow_higher_versions"))
        };
        let (of_remoted, of_authd) = (higher(Some(secure))?.unwrap_or(false), higher(blocks.last())?);
        settings.set("agents", "allow_higher_versions", of_remoted);
        if of_authd.is_some_and(|of_authd| of_authd != of_remoted) {
            settings
                .unsupported("two values of <allow_higher_versions>", "that of <remote> also counts for enrollment");
        }
    }
    settings.set("agents", "disconnection_time", duration(disconnection_time(file)?));
    if let Some(seconds) = global_seconds(file, "agents_disconnection_alert_time")?.filter(|seconds| *seconds > 0) {
        settings.set("agents", "disconnection_alert_time", duration(seconds));
    }
    let cluster = file.sections("cluster").pop();
    let helper = cluster.as_ref().and_then(|cluster| option(cluster, "haproxy_helper"));
    if helper.is_some_and(|helper| value(helper, "haproxy_disabled") != Some("yes")) {
        settings.unsupported("<haproxy_helper>", "list all hosts in the load balancer, see deploy/haproxy.cfg");
    }
    if home.groups_dir().join("files.yml").exists() {
        settings.unsupported("etc/shared/files.yml", "upload the files of groups with the API");
    }
    Ok(())
}

pub(super) fn disconnection_time(file: &XmlFile) -> Result<u64> {
    Ok(global_seconds(file, "agents_disconnection_time")?.unwrap_or(DISCONNECTION_TIME))
}

fn global_seconds(file: &XmlFile, name: &str) -> Result<Option<u64>> {
    let blocks = file.sections("global");
    blocks.iter().rfind(|block| option(block, name).is_some()).map_or(Ok(None), |block| seconds(block, name))
}

fn channel(secure: &Element, settings: &mut Settings) -> Result<()> {
    let address = parsed(secure, "local_ip", "an IP address")?.unwrap_or(everywhere(secure));
    settings.set("channel", "listen", SocketAddr::new(address, port(secure, 1514)?).to_string());
    let named = value(secure, "protocol").unwrap_or_default().to_lowercase();
    let protocols: Vec<_> = ["tcp", "udp"].into_iter().filter(|protocol| named.contains(protocol)).collect();
    settings.set("channel", "protocol", if protocols.is_empty() { vec!["tcp"] } else { protocols });
    if let Some(seconds) = seconds(secure, "connection_overtake_time")? {
        settings.set("channel", "connection_overtake_time", duration(seconds));
    }
    if value(secure, "queue_size").is_some_and(|size| size != "131072") {
        settings.unsupported("<queue_size>", "events wait in the spool of the node, see docs/operations/events.md");
    }
    if ["allowed-ips", "denied-ips"].iter().any(|name| value(secure, name).is_some()) {
        let instead = "remoted applied them only to syslog; copy them to a <remote> block for syslog";
        settings.unsupported("<allowed-ips> and <denied-ips> for agents", instead);
    }
    Ok(())
}

fn enrollment(blocks: &[Element], serves_agents: bool, home: &Home, settings: &mut Settings) -> Result<()> {
    let auth = blocks.last();
    // Unlike most options, these two keep their values in a later block.
    let lasting = |name| blocks.iter().rev().find_map(|block| value(block, name));
    let is_disabled = auth.is_none() || lasting("disabled") == Some("yes");
    let is_closed = (is_disabled && serves_agents) || auth.and_then(|a| value(a, "remote_enrollment")) == Some("no");
    let address = if is_closed { Ipv4Addr::LOCALHOST.into() } else { auth.map_or(ANY, everywhere) };
    let port = auth.map_or(Ok(1515), |auth| port(auth, 1515))?;
    settings.set_explicit("enrollment", "listen", SocketAddr::new(address, port).to_string());
    if is_closed && serves_agents {
        settings.notes.push("authd enrolls no agents: enrollment.listen on 127.0.0.1 does the same".to_owned());
    }
    let Some(auth) = auth else { return Ok(()) };

    let certificate = home.join(value(auth, "ssl_manager_cert").unwrap_or("etc/sslmanager.cert"));
    let key = home.join(value(auth, "ssl_manager_key").unwrap_or("etc/sslmanager.key"));
    if certificate.exists() && key.exists() {
        settings.set_certificate("enrollment", &certificate, &key);
    } else {
        let files = format!("{} or {}", certificate.display(), key.display());
        settings.notes.push(format!("{files} is missing: without enrollment.certificate, the node creates one"));
    }
    if flag(auth, "use_password")? == Some(true) {
        settings.set("enrollment", "password_file", home.join("etc/authd.pass").to_string_lossy());
    }
    if let Some(authority) = lasting("ssl_agent_ca") {
        settings.set("enrollment", "ssl_agent_ca", home.join(authority).to_string_lossy());
        settings.set("enrollment", "ssl_verify_host", flag(auth, "ssl_verify_host")?.unwrap_or(false));
    }
    settings.set("enrollment", "use_source_ip", flag(auth, "use_source_ip")?.unwrap_or(false));
    force(auth, settings)?;

    if flag(auth, "ssl_auto_negotiate")? == Some(true) {
        settings.unsupported("<ssl_auto_negotiate>", "agents need TLS 1.2 or 1.3 to enroll");
    }
    // The installer writes a list that begins like this.
    if value(auth, "ciphers").is_some_and(|ciphers| !ciphers.starts_with("HIGH:!ADH:")) {
        settings.unsupported("<ciphers>", "it has a fixed list for TLS 1.2 and 1.3");
    }
    if option(auth, "key_request").is_some_and(|request| value(request, "enabled") != Some("no")) {
        settings.unsupported("<key_request>", "register agents with the API");
    }
    Ok(())
}

fn force(auth: &Element, settings: &mut Settings) -> Result<()> {
    const TABLE: &str = "enrollment.force";
    let Some(force) = option(auth, "force") else {
        if let Some(enabled) = flag(auth, "force_insert")? {
            settings.set(TABLE, "enabled", enabled);
        }
        match seconds(auth, "force_time")? {
            Some(0) => settings.set(TABLE, "disconnected_time_enabled", false),
            Some(seconds) => settings.set(TABLE, "disconnected_time", duration(seconds)),
            None => {}
        }
        return Ok(());
    };
    for name in ["enabled", "key_mismatch"] {
        if let Some(is_on) = flag(force, name)? {
            settings.set(TABLE, name, is_on);
        }
    }
    if option(force, "disconnected_time").is_some_and(|time| time.attribute("enabled") == Some("no")) {
        settings.set(TABLE, "disconnected_time_enabled", false);
    } else if let Some(seconds) = seconds(force, "disconnected_time")? {
        settings.set(TABLE, "disconnected_time", duration(seconds));
    }
    if let Some(seconds) = seconds(force, "after_registration_time")? {
        settings.set(TABLE, "after_registration_time", duration(seconds));
    }
    Ok(())
}

const ANY: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

fn everywhere(block: &Element) -> IpAddr {
    let is_ipv6 = value(block, "ipv6").is_some_and(|value| value.eq_ignore_ascii_case("yes"));
    if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { ANY }
}

fn port(block: &Element, default: u16) -> Result<u16> {
    Ok(parsed(block, "port", "a port")?.unwrap_or(default))
}

fn flag(block: &Element, name: &str) -> Result<Option<bool>> {
    read(block, name, "yes or no", |text| ["no", "yes"].iter().position(|word| *word == text).map(|at| at == 1))
}

fn seconds(block: &Element, name: &str) -> Result<Option<u64>> {
    read(block, name, "a time such as 30, 15m or 1h", |text| {
        let units = [('s', 1), ('m', 60), ('h', 3600), ('d', 86_400), ('w', 604_800)];
        let with_unit = units.into_iter().find_map(|(unit, factor)| Some((text.strip_suffix(unit)?, factor)));
        let (number, factor) = with_unit.unwrap_or((text, 1));
        number.parse::<u64>().ok()?.checked_mul(factor)
    })
}

fn parsed<T: FromStr>(block: &Element, name: &str, expected: &'static str) -> Result<Option<T>> {
    read(block, name, expected, |text| text.parse().ok())
}

fn read<T>(block: &Element, name: &str, expected: &'static str, of: impl Fn(&str) -> Option<T>) -> Result<Option<T>> {
    let Some(option) = option(block, name) else { return Ok(None) };
    let found = option.text.trim();
    let invalid = || InvalidValue { line: option.line, name: name.to_owned(), found: found.to_owned(), expected };
    of(found).map(Some).ok_or_else(invalid)
}
