//! The other systems that a manager talks to by itself: the indexer, and the sources of its collectors.

use std::collections::BTreeSet;
use std::path::PathBuf;

use muster_wazuh::agent_conf::Element;

use super::{OssecConf, is_syslog};
use crate::setup::xml_file::{option, value};

/// Sections and modules that fetch events from other systems.
const COLLECTORS: [&str; 8] =
    ["agentless", "aws-s3", "azure-logs", "gcp-bucket", "gcp-pubsub", "github", "ms-graph", "office365"];

/// The settings with which the manager sends inventory and vulnerabilities.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Indexer {
    /// URLs of its nodes.
    pub hosts: Vec<String>,
    /// Files with the authorities that the manager trusts.
    pub authorities: Vec<PathBuf>,
    /// Files with the manager's certificate and key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

impl OssecConf {
    /// Returns the indexer, unless it is turned off.
    pub fn indexer(&self) -> Option<Indexer> {
        let block = self.file.sections("indexer").pop().filter(|block| value(block, "enabled") == Some("yes"))?;
        let texts = |parent: Option<&Element>, name| -> Vec<String> {
            let items = parent.and_then(|parent| option(parent, name)).into_iter().flat_map(|list| &list.children);
            items.map(|item| item.text.trim().to_owned()).collect()
        };
        let ssl = option(&block, "ssl");
        let file = |name| Some(self.home.join(value(ssl?, name)?));
        Some(Indexer {
            hosts: texts(Some(&block), "hosts"),
            authorities: texts(ssl, "certificate_authorities").iter().map(|path| self.home.join(path)).collect(),
            identity: file("certificate").zip(file("key")),
        })
    }

    /// Returns the names of the collectors and syslog inputs that are turned on.
    pub fn collectors(&self) -> BTreeSet<String> {
        let name = |section: &Element| {
            let name = section.attribute("name").filter(|_| section.name == "wodle").unwrap_or(&section.name);
            if section.name == "remote" {
                // The block of the setup listens only on loopback.
                let is_input = is_syslog(section) && value(section, "local_ip") != Some("127.0.0.1");
                return is_input.then(|| format!("syslog on port {}", value(section, "port").unwrap_or("514")));
            }
            let is_on = value(section, "disabled") != Some("yes") && value(section, "enabled") != Some("no");
            (is_on && COLLECTORS.contains(&name)).then(|| name.to_owned())
        };
        self.file.all_sections().filter_map(name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Home;

    #[test]
    fn only_collectors_that_run_are_named() {
        let text = "<ossec_config><wodle name='aws-s3'><disabled>no</disabled></wodle><wodle name='syscollector'/>\
                    <office365><enabled>no</enabled></office365><remote><connection>syslog</connection></remote>\
                    <remote><connection>syslog</connection><local_ip>127.0.0.1</local_ip><port>9</port></remote>\
                    </ossec_config>";
        let conf = OssecConf::parse(&Home::new("/var/ossec".into()), text.into()).unwrap();
        assert_eq!(Vec::from_iter(conf.collectors()), ["aws-s3", "syslog on port 514"]);
    }
}
