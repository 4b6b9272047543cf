//! Watches the files of this host: the settings that the cluster compares, local edits, and the setup of the manager.

use std::fmt;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use muster_api::cluster::hosts::SharedSettings;
use muster_control::{AgentVersion, Control, FeatureLevel, HostFacts, LocalEdit, ShortText, Timestamp};
use muster_http::NodeHost;
use muster_manager::setup::{InternalOptions, OssecConf, SharedSection, manager_version};
use muster_manager::{Health, Home, Interface, ignored_edits};
use muster_problems::Installation;
use muster_raft::Replica;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::installation::{installation, is_quick_start};
use crate::config::Config;
use crate::config::shared_settings::{self, node_sections::NodeSections};
use crate::manager::steps;

/// Interval for reading the files.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Time for which a login of the dashboard counts. While it is in use, it logs in every 15 minutes.
const DASHBOARD_COUNTS_FOR: Duration = Duration::from_secs(3_600);

/// The host of this node.
pub(in crate::serve) struct HostWatch {
    config: Config,
    /// As the node has read them at its start.
    sections: NodeSections,
    health: Health,
    dashboard_login: Mutex<Option<Instant>>,
    manager_version: Mutex<Option<AgentVersion>>,
}

/// The `ossec.conf` that the manager uses, as far as this process has seen.
#[derive(Default)]
struct LoadedConf {
    conf: Option<OssecConf>,
    /// The internal options that change alerts, as they were at the same time.
    options: Option<String>,
    /// Identity of the socket that analysisd creates at each start.
    start: Option<(u64, i64, i64)>,
    /// Whether the file had already changed since that start when this process first read it.
    is_outdated: bool,
}

impl HostWatch {
    pub(super) fn new(config: &Config, health: Health) -> Arc<Self> {
        let sections = NodeSections::read(config).unwrap_or_else(|error| {
            tracing::warn!(error = format!("{error:#}"), "muster.toml is not compared with the other nodes");
            NodeSections::default()
        });
        Arc::new(Self {
            config: config.clone(),
            sections,
            health,
            dashboard_login: Mutex::default(),
            manager_version: Mutex::default(),
        })
    }

    /// Publishes the facts of the host whenever they change, until it is dropped.
    pub(super) async fn run(self: Arc<Self>, replica: Replica, facts: watch::Sender<Option<HostFacts>>) {
        let mut loaded = LoadedConf::default();
        loop {
            let (this, control) = (Arc::clone(&self), replica.view().control);
            let Ok((new, next)) = spawn_blocking(move || (this.facts(&control, &mut loaded), loaded)).await else {
                return; // the runtime ends
            };
            loaded = next;
            facts.send_if_modified(|known| known.replace(new.clone()) != Some(new));
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn facts(&self, control: &Control, loaded: &mut LoadedConf) -> HostFacts {
        let mut edits = Vec::new();
        if let Some(home) = &self.config.manager {
            edits = self.health.edits().open(control, ignored_edits(home, control));
            edits.extend(self.follow_conf(home, loaded));
            if let Ok(version) = manager_version(home) {
                *self.manager_version.lock().unwrap_or_else(PoisonError::into_inner) = version.parse().ok();
            }
        }
        let collectors = loaded.conf.iter().flat_map(OssecConf::collectors);
        let login = *self.dashboard_login.lock().unwrap_or_else(PoisonError::into_inner);
        let is_standby = !self.config.node.witness && self.leaves_agents_to_others(control);
        HostFacts {
            settings: shared_settings::digests(
                &self.config,
                &self.sections,
                loaded.conf.as_ref(),
                loaded.options.as_deref(),
            ),
            collectors: collectors.map(|name| ShortText::truncated(&name)).collect(),
            has_authority_key: self.config.peers.ca_key.as_ref().is_some_and(|key| key.exists()),
            serves_dashboard: login.is_some_and(|at| at.elapsed() < DASHBOARD_COUNTS_FOR),
            edits,
            is_witness: self.config.node.witness || is_standby,
            is_standby: is_standby.then_some(true),
            ..HostFacts::default()
        }
    }

    /// Returns whether this node has no receiver for events, although another member has a manager. That member counts
    /// also during its restart, because the events that wait here would never reach it. After that, the spool keeps more
    /// than the agents would.
    fn leaves_agents_to_others(&self, control: &Control) -> bool {
        let others =
            control.nodes().filter(|other| other.id != self.config.node.id && !other.is_switched_off(control.clock()));
        let mut facts = others.filter_map(|other| control.notifications().node(other.id));
        // At earlier levels, the node would stay drained after it gets a manager.
        control.feature_level() >= FeatureLevel::V0_8
            && self.config.lacks_event_receiver()
            && facts.any(|facts| facts.analysis.is_some() || facts.analysis_failed_at().is_some())
    }

    /// Reads `ossec.conf`. A change counts only after the next start of the manager, and is an edit until then.
    fn follow_conf(&self, home: &Home, loaded: &mut LoadedConf) -> Option<LocalEdit> {
        let start = super::daemon_start(home);
        let conf = match OssecConf::read(home) {
            Ok(conf) => conf,
            // A package moves the file away for a moment.
            Err(_) if !home.join("etc/ossec.conf").exists() => return None,
            Err(error) => {
                let fault = format!("Cannot use {error}. The manager may not start again. Run muster manager check.");
                self.health.report(Interface::Setup, Err(fault));
                return None;
            }
        };
        let setup = steps::check_setup(&self.config, &conf).map_err(|faults| {
            format!(
                "ossec.conf undoes the setup, so the manager cannot start again beside the node. Run `muster manager \
                 setup`, and correct the tool that writes the file: {faults}."
            )
        });
        self.health.report(Interface::Setup, setup);
        if start.is_none() || start != loaded.start {
            let is_newer = |(_, seconds, _)| conf.path().metadata().is_ok_and(|file| file.mtime() > seconds);
            let options = Some(InternalOptions::of_detection(home).unwrap_or_else(|_| "unreadable".to_owned()));
            *loaded = LoadedConf { conf: Some(conf.clone()), options, start, is_outdated: start.is_some_and(is_newer) };
        }
        let is_loaded =
            |section| loaded.conf.as_ref().is_some_and(|it| it.canonical(section) == conf.canonical(section));
        let changed: Vec<_> =
            SharedSection::ALL.into_iter().filter(|it| !is_loaded(*it)).map(SharedSection::part).collect();
        let place = if changed.is_empty() { String::new() } else { format!(" in {}", changed.join(", ")) };
        let detail = format!(
            "ossec.conf has changed{place} since the manager started. Run `sudo systemctl restart wazuh-manager`."
        );
        let [subject, detail] = ["ossec.conf", &detail].map(ShortText::truncated);
        (loaded.is_outdated || !changed.is_empty()).then_some(LocalEdit {
            subject,
            detail,
            since: Timestamp::default(),
        })
    }
}

impl NodeHost for HostWatch {
    fn is_quick_start(&self) -> bool {
        is_quick_start()
    }

    fn installation(&self) -> Installation {
        installation(&self.config)
    }

    fn config_file(&self) -> &std::path::Path {
        &self.config.file
    }

    fn diagnostics(&self) -> Vec<(&'static str, String)> {
        crate::serve::diagnostics::files(Ok(&self.config))
    }

    fn manager_version(&self) -> Option<AgentVersion> {
        *self.manager_version.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn shared_settings(&self) -> Result<SharedSettings, String> {
        shared_settings::export(&self.config, &self.sections).map_err(|error| format!("{error:#}"))
    }

    fn check_setup(&self, new: Option<&[u8]>) -> Result<(), String> {
        let Some(home) = &self.config.manager else { return Ok(()) };
        // The manager has its own words for a file that it cannot parse.
        let Ok(conf) = new.map_or_else(|| OssecConf::read(home), |new| OssecConf::parse(home, new.to_vec())) else {
            return Ok(());
        };
        steps::check_setup(&self.config, &conf)
            .map_err(|faults| format!("ossec.conf undoes the setup of muster: {faults}"))
    }

    fn note_dashboard_login(&self) {
        *self.dashboard_login.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }
}

impl fmt::Debug for HostWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HostWatch { .. }")
    }
}
