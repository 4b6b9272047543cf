use std::fs;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;

use tempfile::TempDir;

use super::*;

/// Like remoted, it detaches, opens its port, and has a PID file until SIGTERM. It also ends with its directory.
const STAND_IN: &str = r#"#!/usr/bin/perl
use IO::Socket::INET;
chdir($0 =~ s|bin/[^/]*$||r) and open(my $conf, "etc/ossec.conf") or die;
my ($port) = <$conf> =~ /<port>(\d+)/;
exit if fork;
my $socket = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port", Proto => "udp") or die;
my $file = "var/run/wazuh-remoted-$$.pid";
$SIG{TERM} = sub { close $socket; unlink $file };
open(my $pid, ">", $file) or die;
select(undef, undef, undef, 0.01) while -e $file;
"#;

const DROP_IN: &str = "etc/systemd/system/muster.service.d/manager.conf";

/// A manager whose analysis daemon and unused remoted run.
struct Manager {
    root: TempDir,
    home: Home,
    block: String,
    analysis: Option<UnixDatagram>,
}

impl Manager {
    async fn start() -> Self {
        let root = tempfile::tempdir().unwrap();
        let home = Home::new(root.path().join("ossec"));
        for folder in ["bin", "etc", "queue/alerts", "queue/sockets", "var/run"] {
            fs::create_dir_all(home.join(folder)).unwrap();
        }
        let program = home.join("bin/wazuh-remoted");
        // Another thread's child could inherit a file that this process writes, and the program would be busy.
        assert!(
            Command::new("sh")
                .args(["-c", r#"printf %s "$1" >"$0""#])
                .arg(&program)
                .arg(STAND_IN)
                .status()
                .unwrap()
                .success()
        );
        fs::set_permissions(program, fs::Permissions::from_mode(0o755)).unwrap();
        let port = UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let block = format!(
            "<remote><connection>syslog</connection><port>{port}</port><protocol>udp</protocol>\
             <local_ip>127.0.0.1</local_ip><allowed-ips>192.0.2.255</allowed-ips></remote>"
        );
        let analysis = Some(UnixDatagram::bind(home.events_socket()).unwrap());
        let manager = Self { root, home, block, analysis };
        manager.configure(&manager.block);
        start_if_missing(&manager.home).await.unwrap();
        assert!(is_running(&manager.home));
        manager
    }

    fn configure(&self, blocks: &str) {
        fs::write(self.home.join("etc/ossec.conf"), format!("<ossec_config>{blocks}</ossec_config>")).unwrap();
    }

    async fn survives_an_outage(&self) -> bool {
        stop_if_unused(&self.home).await.unwrap();
        is_running(&self.home)
    }
}

#[tokio::test]
#[ignore = "needs perl"]
async fn remoted_runs_only_while_the_node_runs() {
    let Manager { root, home, .. } = &Manager::start().await;
    let drop_in = root.path().join(DROP_IN);
    fs::create_dir_all(drop_in.parent().unwrap()).unwrap();
    fs::write(&drop_in, "").unwrap();
    let args = HostArgs::new(&root.path().join("etc/muster/muster.toml"), home);
    let scenario = async {
        until_running_is(home, false).await.unwrap();
        let node = UnixDatagram::bind(home.alerts_dir().join("cfgarq")).unwrap();
        until_running_is(home, true).await.unwrap();
        drop(node); // the file stays, as after a kill
        until_running_is(home, false).await.unwrap();
        fs::remove_file(&drop_in).unwrap();
    };
    tokio::join!(watch_until(&args, Duration::ZERO, std::future::pending()), scenario).0.unwrap();
    assert!(!home.join("var/start-script-lock").exists());
}

#[tokio::test]
#[ignore = "needs perl"]
async fn remoted_that_may_receive_events_is_never_stopped() {
    let manager = Manager::start().await;
    let syslog = "<remote><connection>syslog</connection><allowed-ips>10.0.0.0/8</allowed-ips></remote>";
    for blocks in [
        format!("{}{syslog}", manager.block),
        manager.block.replace("192.0.2.255", "127.0.0.1"),
        manager.block.replace("</remote>", "<allowed-ips>127.0.0.1</allowed-ips></remote>"),
        manager.block.replace("syslog", "secure"),
        // The running process has another configuration than the file.
        manager.block.replace("<port>", "<port>1</port><!-- ").replace("</port><protocol>", " --><protocol>"),
    ] {
        manager.configure(&blocks);
        assert!(manager.survives_an_outage().await, "{blocks}");
    }
    manager.configure(&manager.block);
    assert!(!manager.survives_an_outage().await);
}

#[tokio::test]
#[ignore = "needs perl"]
async fn running_wazuh_control_is_not_disturbed() {
    let manager = Manager::start().await;
    let lock = manager.home.join("var/start-script-lock");
    fs::create_dir(&lock).unwrap();
    assert!(manager.survives_an_outage().await, "the script has not written its id yet");
    fs::write(lock.join("pid"), format!("{}\n", std::process::id())).unwrap();
    assert!(manager.survives_an_outage().await);
    fs::write(lock.join("pid"), format!("{}\n", i32::MAX)).unwrap();
    assert!(!manager.survives_an_outage().await, "the owner has ended");
}

#[tokio::test]
#[ignore = "needs perl"]
async fn remoted_starts_neither_for_agents_nor_without_a_manager() {
    let mut manager = Manager::start().await;
    assert!(!manager.survives_an_outage().await);
    manager.configure(&manager.block.replace("syslog", "secure"));
    start_if_missing(&manager.home).await.unwrap();
    assert!(!is_running(&manager.home));
    manager.configure(&manager.block);
    manager.analysis = None;
    start_if_missing(&manager.home).await.unwrap();
    assert!(!is_running(&manager.home));
}
