//! `muster container`, with a directory in place of the container. `tests/hosts/manager-containers` runs real ones.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use muster_simulator::Enroller;

use crate::enrollment::{assert_closed_to_strangers, command_at, generated_password};
use crate::manager_users::{ManagerUsers, NEW, OLD, REVOCATIONS, has_last_revocation};
use crate::program::{Running, Single, muster, only_line, read, run, signal, wait_for};
use crate::user::User;

const OSSEC_CONF: &str = "var/ossec/etc/ossec.conf";
const API_YAML: &str = "var/ossec/api/configuration/api.yaml";
const KEYS: &str = "var/ossec/etc/client.keys";

const ORIGINAL: &str = "\
<ossec_config>
  <remote><connection>secure</connection><protocol>tcp</protocol></remote>
  <auth><disabled>no</disabled></auth>
</ossec_config>
";

fn key_line(id: &str) -> String {
    format!("{id} old-{id} any {}\n", "a".repeat(64))
}

fn enroller(single: &Single) -> Enroller {
    Enroller::new(vec![format!("127.0.0.1:{}", single.port(2))])
}

/// The files of a container whose manager has one agent.
struct Container(Single);

impl Container {
    fn new() -> Self {
        let container = Self(Single::new());
        for folder in ["queue/alerts", "queue/sockets", "etc/rules", "etc/decoders", "etc/lists", "../lib/muster"] {
            fs::create_dir_all(container.path("var/ossec").join(folder)).expect("a directory");
        }
        container.write("var/ossec/VERSION.json", r#"{"version": "4.14.2"}"#);
        container.write("var/ossec/etc/shared/default/agent.conf", "<agent_config>\n</agent_config>\n");
        container.write(OSSEC_CONF, ORIGINAL);
        container.write(API_YAML, "# port: 55000\n");
        container.write(KEYS, &key_line("007"));
        let config = read(Path::new(&container.0.config("one", "[users]\nwazuh_password = \"Correct-horse-1\"")));
        let data_dir = format!("'{}'", container.path("var/lib/muster/data").display());
        for name in ["ca.pem", "node-1.pem", "node-1.key"] {
            container.write(&format!("etc/muster-source/{name}"), &container.read(&format!("one/{name}")));
        }
        container.write(
            "etc/muster-source/muster.toml",
            &config.replace("allow_no_password = true", "").replace("one/", "").replace("\"data\"", &data_dir),
        );
        container
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.directory.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        read(&self.path(name))
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(&path, text).expect("a file");
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = muster();
        command.arg("container").args(words).arg("--root").arg(self.0.directory.path()).env_remove("API_USERNAME");
        command
    }

    fn output(&self, words: &[&str]) -> Output {
        self.command(words).output().expect("the program runs")
    }

    fn undo(&self) {
        let output = self.output(&["undo"]);
        assert!(output.status.success(), "{output:?}");
    }

    /// Does what the entrypoint does, until the manager may start.
    fn start(&self) -> Supervisor {
        self.undo();
        let mut command = self.command(&["run", "--import-from", "1"]);
        command.stdout(File::create(self.path("log")).expect("a file")).stderr(Stdio::piped());
        let mut running = Running { child: command.spawn().expect("the program starts") };
        let has_started = wait_for("start", || match running.child.try_wait().expect("a status") {
            Some(_) => Some(false),
            None => self.path("run/muster/.started").exists().then_some(true),
        });
        assert!(has_started, "{:?}", running.ended());
        Supervisor(Some(running))
    }
}

/// A running `muster container run`. It gets SIGTERM when it is dropped, because its node would survive SIGKILL.
struct Supervisor(Option<Running>);

impl Supervisor {
    fn stop(&mut self) -> Option<(Option<i32>, String)> {
        self.0.take().inspect(|running| signal(running.child.id(), "TERM")).map(Running::ended)
    }

    fn kill_node(mut self) -> (Option<i32>, String) {
        let running = self.0.take().expect("it runs");
        let children =
            Command::new("pgrep").args(["-P", &running.child.id().to_string()]).output().expect("pgrep runs");
        signal(String::from_utf8_lossy(&children.stdout).trim().parse().expect("one child"), "KILL");
        running.ended()
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.stop();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs pgrep"]
async fn manager_is_imported_once_and_set_up_at_each_start() {
    let container = Container::new();
    let supervisor = container.start();
    assert_eq!(&*enroller(&container.0).enroll("web-01", 0).await.expect("it is open").id, "008");
    assert!(container.read(OSSEC_CONF).contains("<disabled>yes</disabled>"));
    // The health check reports the manager only while the node is ready.
    wait_for("health", || only_line(&container.output(&["health"])).contains("analysisd is not usable").then_some(()));
    assert!(only_line(&container.output(&["undo"])).contains("the node is running"));
    container.write("etc/muster-source/renewed.pem", "new");
    wait_for("copy", || (container.read("run/muster/renewed.pem") == "new").then_some(()));
    let (code, errors) = supervisor.kill_node();
    assert!(code == Some(1) && errors.contains("the node has exited (signal: 9"), "{errors}");

    // A new container has only the volumes, and here a newer manager with other settings.
    fs::remove_dir_all(container.path("var/ossec/backup")).expect("a directory");
    container.undo();
    assert_eq!([container.read(OSSEC_CONF), container.read(API_YAML)], [ORIGINAL, "# port: 55000\n"]);
    container.write("var/ossec/VERSION.json", r#"{"version": "4.14.3"}"#);
    container.write(OSSEC_CONF, &ORIGINAL.replace("tcp", "udp"));
    container.write(KEYS, &key_line("050"));
    let mut supervisor = container.start();
    let config = container.read("run/muster/muster.toml");
    assert!(config.contains("protocol = [\"udp\"]") && config.contains("v4.14.3"), "{config}");
    let (code, errors) = supervisor.stop().expect("it runs");
    assert!(code == Some(0) && !errors.contains("the import of this manager"), "{errors}");

    // A cluster that was restored into new volumes has no marker.
    for name in ["import-begun", "imported"] {
        fs::remove_file(container.path("var/lib/muster/data").join(name)).expect("a marker");
    }
    let (_, errors) = container.start().stop().expect("it runs");
    assert!(errors.contains("this manager is not imported"), "{errors}");
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_without_agents_gets_a_generated_password() {
    let container = Container::new();
    container.write(KEYS, "");
    let _supervisor = container.start();
    let command =
        |line: &str| command_at(&container.0, &container.path("var/ossec/api/configuration/ssl/server.crt"), line);
    let enrollment = format!("127.0.0.1:{}", container.0.port(2));
    assert_closed_to_strangers(&enrollment, &generated_password(command), command).await;
}

#[test]
fn stop_revives_nothing_that_the_cluster_has_revoked() {
    let container = Container::new();
    let users = ManagerUsers::with_staff(&container.path("var/ossec"));
    container.write(KEYS, &[key_line("001"), key_line("002")].concat());
    container.write("etc/muster-source/manager-api.password", OLD);
    container.write("new", NEW);
    let supervisor = container.start();
    let run = |line: &str| {
        let mut command = command_at(&container.0, &container.path("var/ossec/api/configuration/ssl/server.crt"), line);
        let output = command.env("MUSTER_PASSWORD", OLD).current_dir(container.path("")).output().expect("it runs");
        assert!(output.status.success(), "{line}: {output:?}");
    };
    run("users set-password wazuh-wui --new-password-file new");
    REVOCATIONS.into_iter().for_each(run);
    let file = container.path("var/ossec/etc/muster-access.json");
    wait_for("the last change", || has_last_revocation(&file).then_some(()));
    drop(supervisor);
    container.undo();
    users.assert_has_revocations();
    assert!(users.accepts("wazuh", OLD) && !users.accepts("wazuh-wui", OLD));

    let _supervisor = container.start();
    assert!(users.accepts("wazuh-wui", container.read("run/muster/manager-api.password").trim()));
}

#[test]
fn old_volume_is_refused_after_wazuh_has_served() {
    let (container, counter) = (Container::new(), "var/ossec/queue/rids/sender_counter");
    container.write(counter, "3:9000:");
    for _ in 0..2 {
        drop(container.start());
    }
    container.undo();
    container.write(counter, "4:12:0:");
    container.write(KEYS, &key_line("008"));
    let refused = container.output(&["run", "--import-from", "1"]);
    assert!(only_line(&refused).contains("the node's data is outdated"));
    assert_eq!([container.read(KEYS), container.read(OSSEC_CONF)], [key_line("008"), ORIGINAL.to_owned()]);

    fs::remove_dir_all(container.path("var/lib/muster/data")).expect("a directory");
    let (_, errors) = container.start().stop().expect("it runs");
    assert!(errors.contains("the manager is imported"), "{errors}");
}

#[test]
fn standalone_manager_keeps_its_indices_at_each_start() {
    let container = Container::new();
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let database = format!("var/ossec/queue/indexer/db/wazuh-states-inventory-packages-{}", host.to_lowercase());
    fs::create_dir_all(container.path(&database)).expect("a directory");
    for _ in 0..2 {
        let _supervisor = container.start();
        let conf = container.read(OSSEC_CONF);
        assert!(conf.contains(&format!("<name>{host}</name>")), "{conf}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_import_holds_back_the_manager_and_is_repeated() {
    let container = Container::new();
    container.write(KEYS, "007 half-a-line\n");
    let output = container.output(&["run", "--import-from", "1"]);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && errors.contains("nothing was imported"), "{errors}");
    assert!(only_line(&container.output(&["health"])).contains("has not started yet"));
    // A manager without agents opens the enrollment too.
    container.write(KEYS, "");
    let _supervisor = container.start();
    assert_eq!(&*enroller(&container.0).enroll("web-01", 0).await.expect("it is open").id, "001");
}

#[tokio::test(flavor = "multi_thread")]
async fn enrollment_is_refused_until_the_import() {
    let single = Single::new();
    let mut command = muster();
    command.args(["serve", "--await-import", "--config", &single.config("one", "")]);
    command.stdout(File::create(single.directory.path().join("log")).expect("a file"));
    let _node = Running { child: command.spawn().expect("the program starts") };
    single.serves();
    assert!(enroller(&single).with_attempts(1, Duration::ZERO).enroll("web-01", 0).await.is_err());
    wait_for("reason", || single.printed().contains("waits for the import").then_some(()));
    let user = User(&single);
    user.log_in();
    user.write("client.keys", &key_line("007"));
    user.json("import --client-keys client.keys");
    assert_eq!(&*enroller(&single).enroll("web-01", 0).await.expect("it is open").id, "008");
}

#[test]
fn installed_program_runs_with_its_own_libraries() {
    let directory = tempfile::tempdir().expect("a directory");
    let volume = directory.path().join("a volume");
    let installed = run(&["container", "install", volume.to_str().expect("UTF-8")]);
    assert!(installed.status.success(), "{installed:?}");
    let output =
        Command::new(volume.join("muster")).arg("--version").env("LD_DEBUG", "libs").output().expect("it runs");
    assert_eq!(output.stdout, run(&["--version"]).stdout);
    let libc = format!("calling init: {}", volume.join("lib/libc.so.6").display());
    assert!(String::from_utf8_lossy(&output.stderr).contains(&libc), "{output:?}");
}
