//! Keeps the earlier alerts and inventory of a manager visible in the dashboard.
//!
//! A manager without a cluster uses its host name as the cluster name of its inventory and vulnerabilities, and in lower
//! case in the names of their indices. Its alerts have no cluster name. The API reports a disabled cluster while one
//! host has given the cluster its name. Otherwise the dashboard shows only documents that have the name of the cluster.

use std::time::SystemTime;

use muster_manager::Home;
use muster_manager::setup::OssecConf;
use serde_json::json;

use super::host::Host;

/// Names of state indices, up to the cluster name. The manager opens a database of the same name at each start.
const STATE_INDICES: [&str; 2] = ["wazuh-states-inventory-packages-", "wazuh-states-vulnerabilities-"];

/// Returns the cluster name with which the manager continues to use its indices.
pub(super) fn cluster_name(host: &Host, conf: &OssecConf) -> String {
    // Several hosts that start together cannot agree on one of their host names.
    let is_first = !host.config.cluster.join && host.config.cluster.members.len() == 1;
    let kept = standalone_name(&host.home, conf).filter(|name| is_first && is_plain(name, "._-"));
    kept.unwrap_or_else(|| conf.written_cluster_name())
}

/// Returns what the operator has to know about earlier data, now that the cluster has its name.
pub(super) fn notes(host: &Host, conf: &OssecConf) -> Vec<String> {
    let name = &host.config.cluster.name;
    match conf.cluster_name() {
        Some(earlier) if earlier == *name => Vec::new(),
        Some(_) => vec![format!(
            "new alerts and inventory get the cluster name {name}, which must be the same on all hosts; the dashboard \
             then hides earlier ones, which do not have it"
        )],
        None => {
            let inventory = match standalone_name(&host.home, conf) {
                Some(earlier) if earlier == *name => format!(
                    "the cluster is named {name} like this host, so the inventory stays in its indices; cluster.name \
                     must be the same on all hosts"
                ),
                Some(earlier) => format!(
                    "the dashboard will hide the earlier inventory of this manager, because the cluster is named {name} \
                     and not {earlier}; cluster.name must be the same on all hosts"
                ),
                None => format!("the cluster is named {name}; cluster.name must be the same on all hosts"),
            };
            let has_alerts = host.home.join("logs/alerts/alerts.json").exists();
            let when = if *name == host_name() { "as soon as a second node joins" } else { "after the move" };
            let alerts = has_alerts.then(|| {
                format!(
                    "earlier alerts have no cluster name, so the dashboard will hide them {when}. Then run this \
                     command to add the name in the indexer; muster does not run it:\n  {}",
                    alert_update(host, conf)
                )
            });
            [inventory].into_iter().chain(alerts).collect()
        }
    }
}

/// Returns the host name, if the manager has no cluster and has last run with the indices of this name.
///
/// `ossec.conf` alone does not show this: a container undoes the setup when it stops, and must keep the name that it had.
fn standalone_name(home: &Home, conf: &OssecConf) -> Option<String> {
    let name = conf.cluster_name().is_none().then(host_name)?;
    (Some(last_use(home, &name)?) >= last_use(home, &conf.written_cluster_name())).then_some(name)
}

/// Returns when the manager has last changed its databases for the indices of a cluster name.
fn last_use(home: &Home, name: &str) -> Option<SystemTime> {
    let folder = |index| home.join(format!("queue/indexer/db/{index}{}", name.to_ascii_lowercase()));
    STATE_INDICES.into_iter().filter_map(|index| folder(index).metadata().ok()?.modified().ok()).max()
}

/// Returns a shell command that adds the cluster to the alerts that the dashboard has shown for this manager.
fn alert_update(host: &Host, conf: &OssecConf) -> String {
    // The user of the manager can edit `ossec.conf`, so no text from there may mean anything to root's shell.
    let (urls, authorities) = conf.indexer().map(|indexer| (indexer.hosts, indexer.authorities)).unwrap_or_default();
    let is_url = |url: &&str| ["http://", "https://"].iter().any(|scheme| url.starts_with(scheme));
    let url = urls.iter().map(|url| url.trim_end_matches('/')).filter(is_url).find(|url| is_plain(url, "._-:/[]"));
    let url = url.unwrap_or("https://INDEXER:9200");
    let authority = authorities.iter().filter_map(|path| path.to_str()).find(|path| is_plain(path, "._-/"));
    let login = match (url.starts_with("https:"), authority) {
        (true, Some(authority)) => format!(" --user admin --cacert {authority}"),
        (true, None) => " --user admin".to_owned(),
        (false, _) => String::new(),
    };
    let cluster = json!({ "name": host.config.cluster.name, "node": host.config.node.name.as_str() });
    let body = json!({
        "query": { "bool": {
            "filter": { "term": { "manager.name": host_name() } },
            "must_not": { "exists": { "field": "cluster.name" } },
        } },
        "script": { "source": "ctx._source.cluster = params.cluster", "params": { "cluster": cluster } },
    });
    format!(
        "curl{login} '{url}/wazuh-alerts-*/_update_by_query?conflicts=proceed&refresh=true' \
         -H 'Content-Type: application/json' -d '{}'",
        body.to_string().replace('\'', r"'\''")
    )
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns whether a text has only letters, digits and these other characters.
fn is_plain(text: &str, others: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || others.contains(character))
}
