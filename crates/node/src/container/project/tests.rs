use tempfile::TempDir;

use super::*;

const BACKUP: &str = "backups/muster-node-1-20270101T000000Z.snapshot.age";

/// The mounts of the service `admin`, in a temporary directory.
struct Mounts(TempDir);

impl Mounts {
    fn new() -> Self {
        let mounts = Self(tempfile::tempdir().unwrap());
        for name in ["state", "clone", "volumes/agents"] {
            create_dir(&mounts.path(name)).unwrap();
        }
        mounts.create_volumes();
        mounts
    }

    fn create_volumes(&self) {
        for number in 1..=3 {
            for name in ["config", "data"] {
                create_dir(&self.path(&format!("volumes/node-{number}/{name}"))).unwrap();
            }
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    fn write(&self, name: &str) {
        write(&self.path(name), name).unwrap();
    }

    fn project(&self, options: &[&str]) -> Project {
        let own = fs::metadata(self.0.path()).unwrap();
        let mut words = vec!["admin".to_owned(), format!("--node-user={}:{}", own.uid(), own.gid())];
        words.extend(["state", "volumes", "clone"].map(|name| format!("--{name}={}", self.path(name).display())));
        Project::parse_from(words.into_iter().chain(options.iter().map(|option| (*option).to_owned())))
    }

    fn set_up(&self, options: &[&str]) -> Result<(), String> {
        let project = self.project(options);
        project.open().and_then(|()| project.set_up()).map_err(|error| error.to_string())
    }
}

#[test]
fn each_node_gets_only_its_own_secrets() {
    let mounts = Mounts::new();
    mounts.set_up(&[]).unwrap();
    let mut files = entries(&mounts.path("volumes/node-2/config")).unwrap();
    files.sort();
    let names: Vec<_> = files.iter().map(|file| file.file_name().unwrap().to_str().unwrap()).collect();
    let expected = ["ca.pem", "enrollment-password", "muster.toml", "peer.key", "peer.pem", "server.key", "server.pem"];
    assert_eq!(names, expected);
    assert_eq!(mounts.read("volumes/node-2/config/peer.key"), mounts.read("state/secrets/ca-muster/node-2.key"));
    assert_eq!(mounts.read("volumes/agents/enrollment-password"), mounts.read("state/secrets/enrollment-password"));
}

#[test]
fn public_addresses_follow_hosts_ports_and_machines() {
    let wishes = |options: &[&str]| Mounts::new().project(options).wishes();
    assert_eq!(wishes(&[]).unwrap().agent_addresses, [""; 0]);
    let one = wishes(&["--hosts=a.example, 192.0.2.9", "--port-prefix=28"]).unwrap();
    assert_eq!(one.agent_addresses, ["a.example:28514", "a.example:28524", "a.example:28534"]);
    assert_eq!((&*one.console_nodes[2], one.hosts.len()), ("https://a.example:28020", 2));
    let three = wishes(&["--hosts=127.0.0.1", "--machines=192.0.2.1,192.0.2.2,2001:db8::3"]).unwrap();
    assert_eq!(three.agent_addresses, ["192.0.2.1:1514", "192.0.2.2:1514", "[2001:db8::3]:1514"]);
    assert!(wishes(&["--hosts=a.example:55000"]).is_err() && wishes(&["--port-prefix=65"]).is_err());
}

#[test]
fn texts_name_places_outside_the_container() {
    let project = Project::parse_from(["admin", "--state-name=/srv/state", "--services=first,second"]);
    assert_eq!(
        project.show_text("Take /state/backup.key. It is in /volumes/node-2/data/data/before."),
        "Take /srv/state/backup.key. It is in the volume of second, in data/before."
    );
}

#[test]
fn lost_volumes_do_not_start_an_empty_cluster() {
    let mounts = Mounts::new();
    mounts.set_up(&[]).unwrap();
    mounts.write(&format!("state/{BACKUP}"));
    mounts.write("volumes/node-1/data/data/raft.new/unfinished");
    assert!(mounts.set_up(&[]).unwrap_err().contains("the volumes are empty"));
    mounts.project(&[]).empty(2).unwrap();
    mounts.set_up(&[]).unwrap();
}

#[test]
fn cluster_does_not_get_new_secrets() {
    let mounts = Mounts::new();
    mounts.write("volumes/node-3/data/data/raft/log/CURRENT");
    assert!(mounts.set_up(&[]).unwrap_err().contains("the volumes hold a cluster"));
    assert!(!mounts.path("state/secrets").exists());
}

#[test]
fn cluster_in_deploy_is_not_shadowed_by_a_new_one() {
    let mounts = Mounts::new();
    mounts.write("clone/deploy/secrets/cluster");
    assert!(mounts.set_up(&[]).unwrap_err().contains("deploy/move-cluster.sh"));
}

#[test]
fn only_the_script_continues_a_move() {
    let mounts = Mounts::new();
    mounts.write("clone/.moving");
    assert!(mounts.set_up(&[]).unwrap_err().contains("move-cluster.sh again"));
    mounts.set_up(&["--moving"]).unwrap();
}

#[test]
fn data_is_that_of_a_replaced_node_until_it_is_emptied() {
    let mounts = Mounts::new();
    let project = mounts.project(&[]);
    let is_replaced = || project.set_up().and_then(|()| project.is_replaced(2)).unwrap();
    assert!(!is_replaced());
    project.secrets().renumber(2, 3).unwrap();
    assert!(is_replaced());
    project.empty(2).unwrap();
    assert!(!is_replaced());
}

#[test]
fn further_machine_creates_no_secrets() {
    let (first, second) = (Mounts::new(), Mounts::new());
    first.set_up(&["--local-service=node-1"]).unwrap();
    assert!(!first.path("volumes/node-2/config/peer.key").exists());
    assert!(second.set_up(&["--local-service=node-2"]).unwrap_err().contains("from the first machine"));

    copy(&first.path("state/secrets/node-2"), &second.path("state/secrets/node-2")).unwrap();
    second.set_up(&["--local-service=node-2"]).unwrap();
    assert_eq!(second.read("volumes/node-2/config/peer.key"), first.read("state/secrets/node-2/peer.key"));
    assert_eq!(entries(&second.path("state/secrets")).unwrap().len(), 1);
}

#[test]
fn state_of_the_last_release_leaves_the_clone() {
    let mounts = Mounts::new();
    mounts.set_up(&[]).unwrap();
    mounts.write("volumes/node-1/data/data/raft/log/CURRENT");
    mounts.write(&format!("state/{BACKUP}"));
    let files = || ["backup.key", "secrets/ca-muster/ca.key", BACKUP].map(|name| mounts.read(&format!("state/{name}")));
    let before = files();
    fs::rename(mounts.path("state"), mounts.path("clone/state")).unwrap();
    mounts.write("clone/state/.git/HEAD");

    mounts.write("state/backup.key");
    assert!(mounts.set_up(&[]).unwrap_err().contains("different clusters"));
    fs::remove_file(mounts.path("state/backup.key")).unwrap();
    std::os::unix::fs::symlink("/mnt/share", mounts.path("clone/state/share")).unwrap();
    assert!(mounts.set_up(&[]).unwrap_err().contains("move it yourself"));
    fs::remove_file(mounts.path("clone/state/share")).unwrap();

    mounts.set_up(&[]).unwrap();
    assert_eq!(files(), before);
    assert!(!mounts.path("clone/state").exists() && !mounts.path("state/.git").exists());
}

#[test]
fn state_may_stay_in_the_clone() {
    let mounts = Mounts::new();
    let project = Project { state: mounts.path("clone/state"), ..mounts.project(&[]) };
    for _ in 0..2 {
        project.open().and_then(|()| project.set_up()).unwrap();
    }
    assert!(project.secrets().exist());
}
