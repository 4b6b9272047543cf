use std::collections::BTreeSet;
use std::time::Duration;

use tempfile::TempDir;

use super::*;
use crate::config::Config;

/// Line that makes a node require the enrollment password.
const PASSWORD_FILE: &str = "password_file = \"enrollment-password\"\n";

/// The secrets of three nodes in a temporary directory.
struct Folder {
    directory: TempDir,
    secrets: Secrets,
}

impl Folder {
    fn empty() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { secrets: Secrets::new(directory.path()), directory }
    }

    fn new() -> Self {
        let folder = Self::empty();
        folder.set_up();
        folder
    }

    fn set_up(&self) {
        self.secrets.write(&Wishes { nodes: 3, ..Wishes::default() }, &|_, _| {}).unwrap();
    }

    fn read(&self, name: &str) -> String {
        read(&self.secrets.path(name)).unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        write(&self.secrets.path(name), text).unwrap();
    }

    fn text(&self, number: usize) -> String {
        fs::read_to_string(self.secrets.config(number)).unwrap()
    }

    fn config(&self, number: usize) -> Config {
        Config::load(&self.secrets.config(number)).unwrap()
    }

    fn edit(&self, change: impl Fn(String) -> String) {
        (1..=3).for_each(|number| write(&self.secrets.config(number), change(self.text(number))).unwrap());
    }

    fn recipients(&self) -> BTreeSet<Vec<String>> {
        (1..=3).map(|number| Settings::read(&self.secrets.config(number)).unwrap().recipients()).collect()
    }

    /// Returns whether the certificate of a node has this identity.
    fn certifies(&self, number: usize, identity: &str) -> bool {
        let text = self.read(&format!("node-{number}/peer.pem"));
        let (_, certificate) = x509_parser::pem::parse_x509_pem(text.as_bytes()).unwrap();
        String::from_utf8_lossy(&certificate.contents).contains(identity)
    }
}

#[test]
fn each_user_and_new_agents_get_their_own_password() {
    let folder = Folder::new();
    let files = [PASSWORD, WAZUH_WUI_PASSWORD, ENROLLMENT_PASSWORD];
    let passwords = files.map(|file| folder.read(file).trim_end().to_owned());
    assert_eq!(passwords.iter().filter(|password| password.len() >= 24).collect::<BTreeSet<_>>().len(), 3);
    let [wazuh, wazuh_wui, enrollment] = &passwords;
    for number in 1..=3 {
        let text = folder.text(number);
        let users = format!("[users]\nwazuh_password = \"{wazuh}\"\nwazuh_wui_password = \"{wazuh_wui}\"\n");
        assert!(text.contains(PASSWORD_FILE) && text.contains(&users), "{text}");
        assert_eq!(folder.read(&format!("node-{number}/enrollment-password")).trim_end(), enrollment);
    }

    let before = (files.map(|file| folder.read(file)), folder.text(1), folder.read("node-1/peer.pem"));
    remove(&folder.secrets.path(WAZUH_WUI_PASSWORD)).unwrap();
    remove(&folder.secrets.authority_key().unwrap()).unwrap();
    folder.set_up();
    assert_eq!((files.map(|file| folder.read(file)), folder.text(1), folder.read("node-1/peer.pem")), before);
}

#[test]
fn settings_fit_the_compose_file() {
    const COMPOSE: &str = include_str!("../../../../../compose.yaml");
    let config = Folder::new().config(2);
    assert!(config.node.data_dir.starts_with("/var/lib/muster") && COMPOSE.contains(":/var/lib/muster\""));
    assert!(COMPOSE.contains(&format!(":{}:", config.backup.unwrap().directory.display())));
    let (_, grace) = COMPOSE.split_once("stop_grace_period: ").unwrap();
    let grace: u64 = grace.split_once("s\n").unwrap().0.parse().unwrap();
    assert!(config.node.stop_within < Duration::from_secs(grace));
}

#[test]
fn enrollment_protection_can_be_replaced_or_disabled() {
    let folder = Folder::new();
    for own in ["password = \"open sesame\"\n", "ssl_agent_ca = \"ca.pem\"\n"] {
        folder.edit(|text| text.replace(PASSWORD_FILE, own));
        let before = folder.text(1);
        folder.set_up();
        assert_eq!(folder.text(1), before);
        folder.edit(|text| text.replace(own, PASSWORD_FILE));
    }
    folder.write(ENROLLMENT_PASSWORD, "");
    folder.set_up();
    assert!(folder.config(1).enrollment.uses_cluster_password, "an empty file does not open enrollment");

    folder.write(ENROLLMENT_PASSWORD, "of my own\n");
    folder.set_up();
    assert!(folder.text(3).contains(PASSWORD_FILE), "{}", folder.text(3));
    assert_eq!(folder.read("node-3/enrollment-password"), "of my own\n");
}

#[test]
fn files_work_as_editors_save_them() {
    let folder = Folder::empty();
    folder.write(PASSWORD, "Quote\"and\\slash.1\r\n");
    folder.set_up();
    assert_eq!(folder.config(1).users.wazuh.unwrap().reveal(), "Quote\"and\\slash.1");

    folder.edit(|text| text.replace('\n', " \r\n"));
    let before = folder.text(2);
    folder.set_up();
    assert_eq!(folder.text(2), before);
}

#[test]
fn addresses_of_the_user_stay() {
    let folder = Folder::empty();
    let set_up = |host: &str| {
        let (console_nodes, agent_addresses) = (vec![format!("https://{host}:55000")], vec![format!("{host}:1514")]);
        let wishes = Wishes { nodes: 3, console_nodes, agent_addresses, ..Wishes::default() };
        folder.secrets.write(&wishes, &|_, _| {}).unwrap();
    };
    set_up("a.example");
    // Without its comment, a line belongs to the user.
    folder.edit(|text| text.replace("55000\"] # from the setup", "55000\"]"));
    set_up("b.example");
    folder.set_up();
    let text = folder.text(2);
    assert!(text.contains("https://a.example:55000") && text.contains("b.example:1514"), "{text}");
}

#[test]
fn backup_key_is_never_replaced() {
    let folder = Folder::new();
    let [private, public] = [BACKUP_KEY, BACKUP_RECIPIENT].map(|name| folder.directory.path().join(name));
    let expected = BTreeSet::from([vec![public_key_in(&read(&private).unwrap()).unwrap()]]);
    assert_eq!(folder.recipients(), expected);

    remove(&private).unwrap();
    fs::remove_dir_all(folder.secrets.path("")).unwrap();
    folder.secrets.offer_recipient(&generate_key().1).unwrap();
    folder.set_up();
    assert_eq!(folder.recipients(), expected, "the public key has stayed");

    remove(&public).unwrap();
    remove(&folder.secrets.config(1)).unwrap();
    folder.set_up();
    assert_eq!((folder.recipients(), private.exists()), (expected, false), "the other nodes know the key");
}

#[test]
fn replacement_gets_a_new_id_and_joins() {
    let folder = Folder::new();
    for (number, id) in [(2, 4), (1, 5), (2, 6)] {
        folder.secrets.renumber(number, 3).unwrap();
        folder.set_up();
        let config = folder.config(number);
        assert_eq!((config.node.id.get(), config.cluster.join), (id, true));
        assert!(folder.certifies(number, &format!("raft://muster/{id}")));
    }
    let third = folder.config(3);
    assert_eq!(
        third.cluster.members.iter().map(|member| member.node_id.get()).collect::<BTreeSet<_>>(),
        [3, 5, 6].into()
    );
    assert!(!third.cluster.join);
}

#[test]
fn restored_cluster_keeps_what_clients_trust() {
    let folder = Folder::new();
    folder.secrets.renumber(1, 3).unwrap();
    folder.set_up();
    let trusted = || ["node-1/ca.pem", "node-1/server.pem"].map(|file| folder.read(file));
    let before = trusted();

    folder.secrets.begin_cluster(&"second".parse().unwrap(), true).unwrap();
    folder.set_up();
    let cluster = folder.config(1).cluster;
    assert_eq!((cluster.id.as_str(), cluster.join), ("second", false));
    assert!(folder.certifies(1, "raft://second/4") && folder.secrets.authority_key().unwrap().exists());
    assert_eq!(trusted(), before);

    folder.secrets.begin_cluster(&"third".parse().unwrap(), false).unwrap();
    folder.set_up();
    assert!(trusted()[0] != before[0] && trusted()[1] == before[1]);
}
