//! The manager's `etc/local_internal_options.conf`.

use std::path::{Path, PathBuf};

use super::error::read_optional;
use super::text_lines::TextLines;
use super::{Settings, SetupError};
use crate::home::Home;

/// Option for the alerts about disconnected agents. With it, each host would raise them. muster does it once.
const MONITOR_AGENTS: &str = "monitord.monitor_agents";

/// Options of the analysis daemon that change alerts. Its threads, queues and logs may suit each host.
const OF_DETECTION: [&str; 11] = [
    "analysisd.decoder_order_size",
    "analysisd.default_timeframe",
    "analysisd.fts_list_size",
    "analysisd.fts_min_size_for_str",
    "analysisd.geoip_jsonout",
    "analysisd.label_cache_maxage",
    "analysisd.log_fw",
    "analysisd.show_hidden_labels",
    "analysisd.stats_maxdiff",
    "analysisd.stats_mindiff",
    "analysisd.stats_percent_diff",
];

/// The content of the file.
#[derive(Clone, Debug)]
pub struct InternalOptions {
    path: PathBuf,
    lines: TextLines,
}

impl InternalOptions {
    /// Reads the file of a manager. A missing file counts as empty.
    ///
    /// # Errors
    /// If the file is unreadable.
    pub fn read(home: &Home) -> Result<Self, SetupError> {
        Self::read_file(home.join("etc/local_internal_options.conf"))
    }

    fn read_file(path: PathBuf) -> Result<Self, SetupError> {
        Ok(Self { lines: TextLines::new(&read_optional(&path)?.unwrap_or_default()), path })
    }

    /// Returns the effective values of the options that change alerts, in a form that hosts can compare.
    ///
    /// # Errors
    /// If this file or the file with the defaults is unreadable.
    pub fn of_detection(home: &Home) -> Result<String, SetupError> {
        let mut options = Self::read(home)?.options();
        options.extend(Self::read_file(home.join("etc/internal_options.conf"))?.options());
        let first = |wanted: &&str| options.iter().find(|(_, name, _)| name == wanted);
        let lines: Vec<_> =
            OF_DETECTION.iter().filter_map(first).map(|(_, name, value)| format!("{name}={value}")).collect();
        Ok(lines.join("\n"))
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Notes the options that have no effect on muster.
    pub fn translate(&self, settings: &mut Settings) {
        let options = self.options();
        let names = options.iter().map(|(_, name, _)| name.as_str());
        let replaced = names.filter(|name| ["remoted.", "auth.", "authd."].iter().any(|of| name.starts_with(of)));
        let replaced = replaced.collect::<Vec<_>>().join(", ");
        if !replaced.is_empty() {
            settings
                .unsupported(&replaced, "see the sections [channel] and [enrollment] in deploy/muster.example.toml");
        }
        if options.iter().any(|(_, name, value)| name == "monitord.delete_old_agents" && value != "0") {
            settings.unsupported("monitord.delete_old_agents", "use `muster agents retention`");
        }
    }

    /// Returns the content that the file needs beside muster. `None` if it is right already.
    pub fn correct(&self) -> Option<Vec<u8>> {
        let (mut lines, expected) = (self.lines.clone(), format!("{MONITOR_AGENTS}=0"));
        // The first line of an option counts.
        match self.options().into_iter().find(|(_, name, _)| name == MONITOR_AGENTS) {
            Some((_, _, value)) if value == "0" => return None,
            Some((line, _, _)) => lines.replace(line..line + 1, &expected),
            None => {
                lines.push("# muster raises the alerts about disconnected agents.");
                lines.push(&expected);
            }
        }
        Some(lines.bytes())
    }

    /// Returns line, name and value of the options. For the manager, a byte order mark is a part of the first name.
    fn options(&self) -> Vec<(usize, String, String)> {
        let option = |(line, text): (usize, &str)| {
            let (name, value) = text.split_once('=').filter(|_| !text.starts_with(['#', ' ']))?;
            Some((line, name.trim_end().to_owned(), value.trim().to_owned()))
        };
        let texts = self.lines.texts();
        texts
            .iter()
            .map(AsRef::as_ref)
            .enumerate()
            .skip(usize::from(self.lines.has_mark()))
            .filter_map(option)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(text: &str) -> InternalOptions {
        InternalOptions { path: PathBuf::new(), lines: TextLines::new(text.as_bytes()) }
    }

    #[test]
    fn alerts_of_monitord_are_turned_off() {
        let added = "# muster raises the alerts about disconnected agents.\nmonitord.monitor_agents=0\n";
        for (text, expected) in [
            ("", added.to_owned()),
            ("#monitord.monitor_agents=0", format!("#monitord.monitor_agents=0\n{added}")),
            ("\u{feff}monitord.monitor_agents=0\n", format!("\u{feff}monitord.monitor_agents=0\n{added}")),
            ("a.b=1\r\nmonitord.monitor_agents = 1\r\n", "a.b=1\r\nmonitord.monitor_agents=0\r\n".to_owned()),
        ] {
            assert_eq!(String::from_utf8(options(text).correct().unwrap()).unwrap(), expected);
            assert_eq!(options(&expected).correct(), None);
        }
    }

    #[test]
    fn options_of_replaced_daemons_are_named() {
        let mut settings = Settings::default();
        options("remoted.worker_pool=8\n#remoted.debug=2\nmonitord.delete_old_agents=60\n").translate(&mut settings);
        assert!(settings.notes[0].contains("support remoted.worker_pool:"), "{:?}", settings.notes);
        assert!(settings.notes[1].contains("muster agents retention"));
    }

    #[test]
    fn only_effective_options_of_detection_are_compared() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().to_owned());
        std::fs::create_dir(home.join("etc")).unwrap();
        std::fs::write(home.join("etc/internal_options.conf"), "analysisd.decoder_order_size=256\n").unwrap();
        let compared = |local: &str| {
            std::fs::write(home.join("etc/local_internal_options.conf"), local).unwrap();
            InternalOptions::of_detection(&home).unwrap()
        };
        assert_eq!(compared("analysisd.event_threads=8\nanalysisd.decoder_order_size=256\n"), compared(""));
        assert_ne!(compared("analysisd.decoder_order_size=1024\n"), compared(""));
    }
}
