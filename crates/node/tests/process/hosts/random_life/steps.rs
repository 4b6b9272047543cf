//! What happens to the hosts, and what the manual tells the operator to do then.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use muster_tests::{Cut, CutMode};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde_json::Value;
use toml::Table;

use super::Life;
use crate::hosts::host::Host;
use crate::program::{signal, wait_for};

const CONFIG: &str = "etc/muster/muster.toml";

fn edit_config(host: &Host, edit: impl FnOnce(&mut Table)) {
    let mut config: Table = host.read(CONFIG).parse().expect("TOML");
    edit(&mut config);
    host.write(CONFIG, &config.to_string());
}

fn install(host: &Host, name: &str, content: &str) {
    host.write(name, content);
    fs::set_permissions(host.path(name), Permissions::from_mode(0o640)).expect("a file");
}

fn name_authority_key(config: &mut Table) {
    config["peers"].as_table_mut().expect("a section").insert("ca_key".to_owned(), "ca.key".into());
}

fn empty_disk(host: &Host) {
    fs::remove_dir_all(host.path("var/lib/muster")).expect("a directory");
    fs::create_dir(host.path("var/lib/muster")).expect("a directory");
}

impl Life {
    /// Usually adds hosts until there are three, as an operator does who wants fault tolerance.
    pub(super) fn grow(&mut self) {
        while self.members.len() < 3 && self.random.random_bool(0.9) {
            self.join();
            self.check();
        }
    }

    pub(super) fn take_random_step(&mut self) {
        let voters = self.until("the status", || self.status()).voters;
        loop {
            let host = self.choose(&Vec::from_iter(self.members.keys().copied()));
            let is_running = Some(host) != self.off;
            // Whether the other running voters are a majority of all voters.
            let others = voters.iter().filter(|voter| ![Some(host), self.off].contains(&Some(**voter))).count();
            let may_fail = others > voters.len() / 2;
            let may_leave = may_fail || (voters.len() == 2 && others == 1 && is_running);
            match self.random.random_range(0..11) {
                0..=2 if self.members.len() < self.hosts.len() => self.join(),
                3 if is_running && may_leave => self.leave(host),
                4 if may_leave => {
                    self.remove(host);
                    self.clean(host);
                }
                5 if may_fail => self.replace(host),
                6 if is_running => self.lose_disk(host, may_fail),
                7 if is_running && self.random.random_bool(0.5) => {
                    self.save_backup(host);
                    self.restore(host);
                }
                8 if voters.len() >= 3 && self.off.is_none() => self.cut_link(&voters),
                9 if is_running => self.reboot(host),
                10 if self.off.is_some() || may_fail => self.switch(host),
                _ => continue,
            }
            return;
        }
    }

    fn choose<T: Copy>(&mut self, among: &[T]) -> T {
        *among.choose(&mut self.random).expect("there is a choice")
    }

    /// Kills the node of a host, if it runs.
    pub(super) fn crash(&self, host: usize) {
        let host = &self.hosts[host];
        if host.is_running() {
            signal(host.read("run/muster.pid").trim().parse().expect("a process id"), "KILL");
            wait_for("end of the node", || (!host.is_running()).then_some(()));
        }
    }

    /// Runs a form of `muster host` until it succeeds. Half of the time, it is first killed at one of these steps.
    fn complete(&mut self, host: usize, line: &str, steps: &[&str]) {
        if self.random.random_bool(0.5) {
            let step = self.choose(steps);
            self.history.push(format!("interrupted at '{step}'"));
            self.hosts[host].interrupt(line, step);
            self.check_agent_ids();
        }
        self.until(line, || self.hosts[host].attempt(line));
    }

    /// Returns a running member with the key of the authority. If none has it, one gets the operator's copy.
    fn host_with_authority(&self) -> usize {
        let running = self.running();
        running.iter().copied().find(|host| self.hosts[*host].read(CONFIG).contains("ca_key")).unwrap_or_else(|| {
            let host = &self.hosts[running[0]];
            install(host, "etc/muster/ca.key", &self.authority_key);
            edit_config(host, name_authority_key);
            host.systemctl("disable");
            host.systemctl("enable");
            host.until_ready();
            running[0]
        })
    }

    fn join(&mut self) {
        let host = self.choose(&Vec::from_iter((0..self.hosts.len()).filter(|host| !self.members.contains_key(host))));
        self.add(host, "");
    }

    fn add(&mut self, host: usize, options: &str) {
        self.history.push(format!("join {host}{options}"));
        let signer = self.host_with_authority();
        let created = self.until("a join token", || self.hosts[signer].attempt("host token -o json"));
        let created: Value = serde_json::from_str(&created).expect("JSON");
        let steps = ["Requesting", "Joining", "Catching up", "Starting muster", "Checking whether"];
        self.complete(host, &(crate::hosts::join(&created) + options), &steps);
        self.members.insert(host, created["node_id"].as_u64().expect("an id"));
    }

    fn leave(&mut self, host: usize) {
        self.history.push(format!("leave {host}"));
        self.complete(host, "host leave -y", &["Removing", "Stopping muster"]);
        self.members.remove(&host);
    }

    /// Removes a node from another host.
    fn remove(&mut self, host: usize) {
        self.history.push(format!("remove {host}"));
        let id = self.members.remove(&host).expect("a member");
        self.off.take_if(|off| *off == host);
        self.until("the removal", || self.ask(&format!("cluster remove -y --node {id}")));
    }

    /// Boots a host whose node cannot be a member any more, and checks that it does no harm.
    fn boot_former_member(&mut self, host: usize) {
        let former = &self.hosts[host];
        former.systemctl("enable");
        // A node that joins founds no cluster. It may wait for ever if the hosts that it knows are gone.
        let joins = former.read(CONFIG).contains("join = true");
        wait_for("end or start of the node", || (joins || !former.is_running() || former.is_ready()).then_some(()));
        self.check_agent_ids();
    }

    /// Makes a removed host free for another join.
    fn clean(&mut self, host: usize) {
        self.boot_former_member(host);
        self.hosts[host].run("host leave -y --local --no-start");
    }

    fn replace(&mut self, host: usize) {
        self.history.push(format!("lose {host}"));
        self.crash(host);
        self.remove(host);
        self.clean(host);
        self.check();
        self.join();
    }

    fn lose_disk(&mut self, host: usize, has_quorum_without: bool) {
        self.history.push(format!("empty the disk of {host}"));
        self.save_backup(host);
        self.crash(host);
        empty_disk(&self.hosts[host]);
        if !has_quorum_without {
            // Agents that get their ids after the backup would be lost with any restore, so only this host is asked.
            let others: Vec<usize> = self.members.keys().copied().filter(|other| *other != host).collect();
            others.into_iter().for_each(|other| self.crash(other));
            self.boot_former_member(host);
            return self.restore(host);
        }
        if self.random.random_bool(0.5) {
            self.boot_former_member(host);
        }
        self.remove(host);
        self.clean(host);
    }

    fn save_backup(&self, host: usize) {
        let host = &self.hosts[host];
        self.until("a backup", || {
            _ = fs::remove_file(host.path("backup")); // there is none at first
            host.attempt("snapshot save backup --unencrypted")
        });
    }

    /// Starts a new cluster from the backup on this host. Each other member rejoins or leaves.
    fn restore(&mut self, number: usize) {
        self.history.push(format!("restore on {number}"));
        let others = std::mem::replace(&mut self.members, [(number, 1)].into());
        self.off = None;
        others.keys().filter(|other| **other != number).for_each(|other| self.crash(*other));
        self.hosts[number].run("host restore -y --hosts 1 backup");
        self.authority_key = self.hosts[number].read("etc/muster/ca.key");
        for other in others.into_keys().filter(|other| *other != number) {
            if self.random.random_bool(0.5) {
                self.add(other, " --rejoin");
            } else {
                self.hosts[other].run("host leave -y --local --no-start");
            }
        }
    }

    fn cut_link(&mut self, voters: &[usize]) {
        let ends: Vec<usize> = voters.sample(&mut self.random, 2).copied().collect();
        self.history.push(format!("cut {ends:?}"));
        let mode = self.choose(&[CutMode::Lost, CutMode::Reset]);
        let links = self.network.cut(Cut::Between(ends[0], ends[1]), mode);
        let whole = format!("voters: {0} of {0} reachable, tolerates {1}", voters.len(), (voters.len() - 1) / 2);
        let status = self.until("a status that shows the cut", || {
            let status = self.status()?;
            if status.verdict.starts_with(&whole) { Err(status.verdict) } else { Ok(status) }
        });
        self.check_agent_ids();
        self.check_verdict(&status);
        links.heal();
    }

    /// Cuts the power of one host, or of all.
    fn reboot(&mut self, host: usize) {
        let hosts = if self.random.random_bool(0.5) { vec![host] } else { self.running() };
        self.history.push(format!("reboot {hosts:?}"));
        hosts.iter().for_each(|host| self.crash(*host));
        hosts.iter().for_each(|host| self.hosts[*host].systemctl("enable"));
    }

    /// Starts the host that is switched off. If there is none, it switches this one off.
    fn switch(&mut self, host: usize) {
        if let Some(off) = self.off.take() {
            self.history.push(format!("switch on {off}"));
            self.hosts[off].systemctl("enable");
        } else {
            self.history.push(format!("switch off {host}"));
            self.crash(host);
            self.off = Some(host);
        }
    }
}
