//! Creates the files of a development cluster: certificates, password and configurations. Existing certificates and
//! passwords remain.

use std::fmt::Write;
use std::path::Path;

use anyhow::Context;
use muster_cli::input::Secret;
use muster_cli::input::exposed_file::warn_if_exposed;
use muster_cli::input::text_file;
use muster_cli::private_files::{create_dir, write_private};
use muster_control::NodeId;
use muster_raft::ClusterId;

use super::layout::{DATA_DIR, Layout, NodeLayout};
use super::user_sections::user_sections;
use crate::certs::{Authority, Pair, keep_self_signed};
use crate::config::Config;
use crate::config::dev_cluster::CLUSTER_ID;
use crate::password_generator;

/// Creates missing files and returns the configurations of the nodes. It writes the configurations at each start,
/// because they depend on the ports. Sections that the user added stay.
pub(super) fn prepare(layout: &Layout) -> anyhow::Result<Vec<Config>> {
    create_dir(layout.dir()).with_context(|| format!("cannot create {}", layout.dir().display()))?;
    let hosts = ["localhost".to_owned(), "127.0.0.1".to_owned()];
    let restored = read_existing(&layout.restored_id())?;
    let cluster = restored.lines().next().unwrap_or(CLUSTER_ID);
    let authority = Authority::keep(layout.dir(), cluster.parse()?)?;
    keep_self_signed(layout.dir(), "server", &hosts)?;
    let password = keep_password(&layout.password())?;
    // The nodes check `server.key` themselves.
    warn_if_exposed(&layout.dir().join("ca.key"));
    warn_if_exposed(&layout.password());
    let mut configs = Vec::new();
    for node in layout.nodes() {
        let dir = node.config.parent().expect("a file in a directory");
        create_dir(dir)?;
        if Pair::load(dir, "peer")?.is_none() {
            authority.issue(NodeId::new(node.number as u64), &hosts)?.save(dir, "peer")?;
        }
        let mut text = configuration(layout, &node, cluster, &password);
        // The full error would quote a line, which may have a password.
        let added = user_sections(&read_existing(&node.config)?, &text)
            .map_err(|error| anyhow::anyhow!("{} is not valid TOML: {}", node.config.display(), error.message()))?;
        if !added.is_empty() {
            let _ = write!(text, "\n{added}\n");
        }
        configs.push(Config::parse(&text, &node.config).with_context(|| format!("node-{}", node.number))?);
        write_private(&node.config, text.as_bytes())
            .with_context(|| format!("cannot write {}", node.config.display()))?;
    }
    Ok(configs)
}

/// Makes the next [`prepare`] write the configurations and certificates of a restored cluster.
pub(super) fn change_cluster(layout: &Layout, cluster: &ClusterId) -> anyhow::Result<()> {
    for node in layout.nodes() {
        std::fs::remove_file(node.config.with_file_name("peer.pem"))?;
    }
    Ok(write_private(&layout.restored_id(), format!("{cluster}\n").as_bytes())?)
}

/// Returns the text of a file, or an empty text if there is no file.
fn read_existing(path: &Path) -> anyhow::Result<String> {
    match text_file::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        read => read.with_context(|| format!("cannot read {}", path.display())),
    }
}

fn keep_password(path: &Path) -> anyhow::Result<Secret> {
    match text_file::read(path) {
        Ok(text) => Ok(Secret::new(text.trim().to_owned())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let generated = password_generator::generate();
            write_private(path, format!("{}\n", generated.reveal()).as_bytes())
                .with_context(|| format!("cannot write {}", path.display()))?;
            Ok(generated)
        }
        Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Returns the configuration of one node. Its paths are relative, so the directory can be moved.
///
/// Do not add a section: users may have appended it to their files.
fn configuration(layout: &Layout, node: &NodeLayout, cluster: &str, password: &Secret) -> String {
    let (mut members, mut consoles) = (String::new(), String::new());
    for member in layout.nodes() {
        let _ = write!(consoles, "\"https://{}\", ", member.api);
        let _ = writeln!(members, "    {{ id = {}, address = \"{}\" }},", member.number, member.peers);
    }
    let password = toml::Value::String(password.reveal().to_owned());
    format!(
        r#"# `muster dev` writes these sections at each start. It keeps others, such as [notify] and [stream].

[node]
id = {number}
name = "node-{number}"
address = "127.0.0.1"
data_dir = "{DATA_DIR}"

[cluster]
id = "{cluster}"
members = [
{members}]

[peers]
listen = "{peers}"
ca = "../ca.pem"
certificate = "peer.pem"
key = "peer.key"

[raft]
disk_reserve = "64MiB"

[api]
listen = ["{api}"]
certificate = "../server.pem"
key = "../server.key"
requests_per_minute = 0
console_nodes = [{consoles}]

[enrollment]
listen = "{enrollment}"
certificate = "../server.pem"
key = "../server.key"
allow_no_password = true
enrollments_per_address = 0

[channel]
listen = "{channel}"

[https_agents]
listen = "{https_agents}"

[users]
wazuh_password = {password}
wazuh_wui_password = {password}
"#,
        number = node.number,
        peers = node.peers,
        api = node.api,
        enrollment = node.enrollment,
        channel = node.channel,
        https_agents = node.https_agents,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_start_keeps_certificates_and_password() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::new(directory.path().join("dev"), None);
        let kept = |layout: &Layout| {
            ["password", "ca.pem", "server.pem", "node-2/peer.pem", "node-3/muster.toml"]
                .map(|file| std::fs::read_to_string(layout.dir().join(file)).unwrap())
        };
        prepare(&layout).unwrap();
        let first = kept(&layout);
        prepare(&layout).unwrap();
        assert_eq!(kept(&layout), first);
    }

    #[test]
    fn user_sections_survive_a_start_with_other_ports() {
        let directory = tempfile::tempdir().unwrap();
        let layout = |base_port| Layout::new(directory.path().join("dev"), base_port);
        prepare(&layout(None)).unwrap();
        let path = layout(None).node(2).config;
        let added = "# For the SIEM.\n[stream]\naudit = \"audit.json\"\n";
        let text =
            std::fs::read_to_string(&path).unwrap().replace("requests_per_minute = 0", "requests_per_minute = 9");
        std::fs::write(&path, format!("{text}\n{added}")).unwrap();
        for _ in 0..2 {
            let configs = prepare(&layout(Some(20_000))).unwrap();
            assert_eq!(
                configs.iter().map(|config| config.stream.audit.is_some()).collect::<Vec<_>>(),
                [false, true, false]
            );
            let text = std::fs::read_to_string(&path).unwrap();
            assert!(
                text.ends_with(&format!("\n\n{added}")) && text.contains("listen = [\"127.0.0.1:20010\"]"),
                "{text}"
            );
            assert!(text.contains("requests_per_minute = 0"), "`muster dev` writes this section: {text}");
            assert_eq!(text.matches("[stream]").count(), 2, "in the first line, and the section: {text}");
        }
    }

    #[test]
    fn every_other_section_can_be_appended() {
        let layout = Layout::new("dev".into(), None);
        let node = layout.node(1);
        let written = configuration(&layout, &node, CLUSTER_ID, &password_generator::generate());
        for name in ["agents", "manager", "events", "stream", "backup", "upgrades", "upstream", "notify", "log"] {
            let config = Config::parse(&format!("{written}\n[{name}]\n"), &node.config).expect(name);
            assert!(!config.lacks_event_receiver(), "{name}");
        }
    }

    #[test]
    fn other_clusters_still_need_an_event_receiver() {
        let layout = Layout::new("dev".into(), None);
        let node = layout.node(1);
        let written = configuration(&layout, &node, CLUSTER_ID, &password_generator::generate());
        let lacks_receiver = |from: &str, to: &str| {
            Config::parse(&written.replace(from, to), &node.config).unwrap().lacks_event_receiver()
        };
        assert!(lacks_receiver("id = \"dev\"", "id = \"production\""));
        for port in [1514, 1516, 1517] {
            assert!(lacks_receiver(&format!("listen = \"127.0.0.1:{port}"), &format!("listen = \"0.0.0.0:{port}")));
        }
    }

    #[test]
    fn file_of_version_0_4_is_written_again() {
        let released = include_str!("../../tests/fixtures/level-8/dev.toml");
        let directory = tempfile::tempdir().unwrap();
        let path = Layout::new(directory.path().to_owned(), None).node(1).config;
        assert!(Config::parse(released, &path).unwrap().events.allow_no_receiver);

        std::fs::create_dir_all(path.with_file_name(DATA_DIR)).unwrap();
        std::fs::write(&path, released).unwrap();
        prepare(&Layout::open(directory.path().to_owned(), None).unwrap()).unwrap();
        assert!(!std::fs::read_to_string(&path).unwrap().contains("allow_no_receiver"));
    }

    #[test]
    fn file_of_version_0_5_keeps_its_user_section() {
        let released = include_str!("../../tests/fixtures/level-9/dev.toml");
        let directory = tempfile::tempdir().unwrap();
        let path = Layout::new(directory.path().to_owned(), None).node(1).config;
        assert!(!Config::parse(released, &path).unwrap().lacks_event_receiver());

        std::fs::create_dir_all(path.with_file_name(DATA_DIR)).unwrap();
        std::fs::write(&path, format!("{released}\n[events]\nsocket = \"queue\"\n")).unwrap();
        let layout = Layout::open(directory.path().to_owned(), None).unwrap();
        assert!(prepare(&layout).unwrap()[0].events.socket.is_some());
    }

    #[test]
    fn invalid_user_section_is_an_error_and_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::new(directory.path().join("dev"), None);
        prepare(&layout).unwrap();
        let path = layout.node(3).config;
        let text = std::fs::read_to_string(&path).unwrap() + "\n[stream]\naudit = \"udp://nowhere\"\n";
        std::fs::write(&path, &text).unwrap();
        let error = format!("{:#}", prepare(&layout).unwrap_err());
        assert!(error.starts_with("node-3: stream.audit = "), "{error}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
    }
}
