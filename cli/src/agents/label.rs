//! Labels of agents in arguments and tables.

use muster_api::wazuh::agents::Agent;

use crate::output::cell;

/// Converts `KEY` or `KEY=VALUE` to a condition in the query language of the API.
///
/// An empty value is refused, because it is usually a variable of a script that is not set.
pub(super) fn condition(text: &str) -> Result<String, String> {
    let parts: Vec<&str> = text.splitn(2, '=').map(str::trim).collect();
    if parts.contains(&"") {
        return Err("expected KEY or KEY=VALUE, such as env=prod".to_owned());
    }
    if parts[0].ends_with('!') {
        return Err("expected KEY or KEY=VALUE; to exclude a label, use -q 'labels!=env=prod,labels=null'".to_owned());
    }
    Ok(format!("labels=`{}`", parts.join("=").replace('`', "``")))
}

/// Returns the labels of an agent as one cell.
pub(super) fn cell_of(agent: &Agent) -> String {
    cell(&agent.labels.iter().flatten().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_cannot_change_the_query() {
        assert_eq!(condition(" site = a`,id>0;b=c\r").as_deref(), Ok("labels=`site=a``,id>0;b=c`"));
        assert_eq!(condition("all").as_deref(), Ok("labels=`all`"));
        assert!(condition("=prod").is_err() && condition("env!=prod").is_err());
    }
}
