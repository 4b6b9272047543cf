//! Three hosts whose disks, names, certificates and analysis daemons can fail.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::time::Duration;

use muster_test_support::Authority;
use muster_tests::{Cluster, Nodes, Settings, SlowDisk, Tmpfs, until};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::DEADLINE;
use crate::PROGRAM;

const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// Lifetime of the certificate that expires. The node has to load it within this time.
const SHORT_LIFETIME: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    FullAlertsDisk,
    FullDataDisk,
    ExpiredCertificate,
    HungSync,
    SlowSync,
    Overload,
    UnresolvableName,
    DeadAnalysisd,
    ClosedResponseSocket,
}

struct Host {
    home: PathBuf,
    data: Tmpfs,
    alerts: Tmpfs,
    analysisd: Option<UnixDatagram>,
}

impl Host {
    fn start_analysisd(&mut self) {
        let socket = self.home.join("queue/sockets/queue");
        fs::remove_file(&socket).ok(); // the first start finds none
        self.analysisd = Some(UnixDatagram::bind(socket).expect("a socket"));
    }
}

pub(super) struct Site {
    slow_disk: Option<SlowDisk>,
    stalls: Option<AbortOnDropHandle<()>>,
    pub(super) cluster: Cluster,
    hosts: Vec<Host>,
    authority: Authority,
}

/// Lets all nodes start through a shell script, in which `"$@"` is the program with its arguments.
pub(crate) fn start_through(cluster: &mut Cluster, script: &str) {
    let wrapper = cluster.directory().join("wrapper");
    fs::write(&wrapper, format!("#!/bin/sh\nset -- '{PROGRAM}' \"$@\"\n{script}\n")).expect("a file");
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).expect("a file");
    for node in 0..cluster.size() {
        cluster.node_mut(node).install(&wrapper);
        cluster.node_mut(node).start();
    }
}

impl Site {
    pub(super) async fn start() -> Self {
        let disks: Vec<Tmpfs> = (0..3).map(|_| Tmpfs::mount(288)).collect();
        let settings = Settings::new().with("manager.home", "m").with("raft.disk_reserve", "80MiB");
        let settings = (0..).zip(&disks).fold(settings, |settings, (node, it)| settings.with_data_of(node, it.path()));
        let cluster = Cluster::prepare(PROGRAM, settings.with("notify.disk_space", "81MiB"));
        let mut hosts = Vec::new();
        for (layout, data) in cluster.layouts().zip(disks) {
            let mut host = Host { home: layout.dir.join("m"), data, alerts: Tmpfs::mount(1), analysisd: None };
            for folder in ["etc/shared", "queue/alerts", "queue/sockets"] {
                fs::create_dir_all(host.home.join(folder)).expect("a folder");
            }
            symlink(host.alerts.path(), host.home.join("logs")).expect("a link");
            fs::write(host.home.join("etc/shared/ar.conf"), "firewall-drop0 - firewall-drop - 0\n").expect("a file");
            host.start_analysisd();
            hosts.push(host);
            let mut config = fs::read_to_string(layout.config()).expect("a file");
            for peer in cluster.layouts() {
                let by_name = format!("address = \"{}.test:{}\"", peer.name(), peer.peers.port());
                config = config.replace(&format!("address = \"{}\"", peer.peers), &by_name);
            }
            fs::write(layout.config(), config).expect("a file");
        }
        let mut site = Self { cluster, hosts, authority: Authority::generate(), slow_disk: None, stalls: None };
        (0..3).for_each(|node| site.certify(node, YEAR));
        site.publish_names(None);
        // The nodes resolve names only in the test's own file.
        fs::write(site.cluster.directory().join("nsswitch.conf"), "hosts: files\n").expect("a file");
        let mounts = r#"for file in hosts nsswitch.conf; do mount --bind "${0%/*}/$file" /etc/$file; done; exec "$@""#;
        start_through(&mut site.cluster, &format!(r#"exec unshare --mount sh -ec '{mounts}' "$0" "$@""#));
        site.cluster.ready().await;
        site
    }

    /// Returns when the fault has begun.
    pub(super) async fn inject(&mut self, fault: Fault, node: usize) {
        let pid = self.cluster.node(node).pid();
        match fault {
            Fault::FullAlertsDisk => self.hosts[node].alerts.fill(0),
            Fault::FullDataDisk => self.hosts[node].data.fill(20 << 20),
            Fault::ExpiredCertificate => {
                self.certify(node, SHORT_LIFETIME);
                sleep(SHORT_LIFETIME).await;
            }
            Fault::HungSync => self.slow_disk = Some(SlowDisk::of(pid, Duration::from_secs(120)).await),
            Fault::SlowSync => self.slow_disk = Some(SlowDisk::of(pid, Duration::from_millis(700)).await),
            Fault::Overload => self.stalls = Some(AbortOnDropHandle::new(tokio::spawn(stall(pid)))),
            Fault::UnresolvableName => self.publish_names(Some(node)),
            Fault::DeadAnalysisd => self.hosts[node].analysisd = None,
            Fault::ClosedResponseSocket => {
                let sockets = self.hosts[node].home.join("queue/alerts");
                fs::remove_file(sockets.join("keeper")).expect("a socket"); // ends the keeper
                self.cluster.node_mut(node).terminate().await;
                let is_closed = || UnixDatagram::unbound().expect("a socket").connect(sockets.join("ar")).is_err();
                until("a closed socket", DEADLINE, async || is_closed().then_some(()).ok_or("it is open".to_owned()))
                    .await;
                self.cluster.node_mut(node).start();
            }
        }
    }

    pub(super) async fn heal(&mut self, fault: Fault, node: usize) {
        match fault {
            Fault::FullAlertsDisk => self.hosts[node].alerts.clear(),
            Fault::FullDataDisk => self.hosts[node].data.clear(),
            Fault::ExpiredCertificate => self.certify(node, YEAR),
            Fault::HungSync | Fault::SlowSync => self.slow_disk.take().expect("the disk is slow").heal(),
            Fault::Overload => {
                let stalls = self.stalls.take().expect("the node stalls");
                stalls.abort();
                stalls.await.expect_err("the task never ends");
                self.cluster.node(node).resume().await;
            }
            Fault::UnresolvableName => self.publish_names(None),
            Fault::DeadAnalysisd | Fault::ClosedResponseSocket => self.hosts[node].start_analysisd(),
        }
    }

    fn certify(&self, node: usize, lifetime: Duration) {
        let layout = self.cluster.node(node).layout();
        let tls = self.authority.certificate_for(&"tests".parse().expect("an id"), layout.id().get(), lifetime);
        for (file, content) in [("ca.pem", tls.ca_pem), ("peer.key", tls.key_pem), ("peer.pem", tls.certificate_pem)] {
            fs::write(layout.dir.join(file), content).expect("a file");
        }
    }

    fn publish_names(&self, except: Option<usize>) {
        let named = self.cluster.layouts().filter(|layout| Some(layout.number) != except);
        let lines: Vec<_> = named.map(|layout| format!("{} {}.test\n", layout.peers.ip(), layout.name())).collect();
        fs::write(self.cluster.directory().join("hosts"), lines.concat()).expect("a file");
    }
}

/// Takes the CPU away from a process again and again, each time for less than the leader lease.
async fn stall(pid: u32) {
    let pid = Pid::from_raw(pid.cast_signed()).expect("a process id");
    for signal in [Signal::STOP, Signal::CONT].into_iter().cycle() {
        kill_process(pid, signal).expect("the node runs");
        sleep(Duration::from_millis(900)).await;
    }
}
