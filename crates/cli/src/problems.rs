//! `muster problems`: what an operator should look at.

use std::io::{IsTerminal, stdout};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use muster_api::client::is_unavailable;
use muster_api::cluster::diagnostics::PROBLEMS_FILE;
use muster_api::problems::{ClusterProblem, ListProblems, Problems};
use muster_api::query::PageQuery;
use muster_api::{ApiTimestamp, Received, received_field};

use crate::client::local_node::{LOCAL_ANSWER, LocalNodeArgs};
use crate::client::{CommonArgs, MAX_LIMIT};
use crate::input::duration::UNITS;
use crate::output::{Column, ListOutput, cell, escaped, print};

const COLUMNS: [Column<ClusterProblem>; 4] = [
    ("KIND", |problem| cell(&problem.kind)),
    ("PROBLEM", |problem| cell(&problem.detail)),
    ("SEVERITY", |problem| cell(&problem.severity)),
    ("AGE", |problem| cell(&problem.since.map(age))),
];

/// Returns the columns. A terminal has the sentence last, where it is never cut. Scripts rely on the first two positions.
fn columns(is_terminal: bool) -> [Column<ClusterProblem>; 4] {
    let [kind, problem, severity, age] = COLUMNS;
    if is_terminal { [severity, age, kind, problem] } else { COLUMNS }
}

/// Arguments of `muster problems`.
#[derive(Debug, Args)]
pub struct ProblemsArgs {
    /// Show the steps that fix each problem. JSON and YAML always include them.
    #[arg(long, conflicts_with_all = ["format", "sort"])]
    advice: bool,
    #[command(flatten)]
    local: LocalNodeArgs,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Prints the problems. The most serious one comes first.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(args: &ProblemsArgs) -> anyhow::Result<()> {
    let (response, node) = read(args).await?;
    if !response.value.complete {
        eprintln!("The list is limited to what you have permission to read.");
    }
    let problems = received_field!(response, problems).into_items();
    if problems.is_empty() && args.common.output.is_table() {
        eprintln!("No problems found.");
        // Scripts skip the first line, so a pipe still gets the headers.
        if stdout().is_terminal() {
            return Ok(());
        }
    }
    if args.advice {
        let texts: Vec<_> = problems.iter().map(|problem| with_advice(&problem.value, node.as_deref())).collect();
        return Ok(print(&texts.join("\n"))?);
    }
    args.common.output.print(problems, &columns(stdout().is_terminal()), |problem| cell(&problem.kind))
}

/// Returns the problems, and the URL of the node that sent them. Without a quorum, the URL is not known.
async fn read(args: &ProblemsArgs) -> anyhow::Result<(Received<Problems>, Option<String>)> {
    let (cluster, request) = (&args.common.cluster, ListProblems::request(&PageQuery::first(MAX_LIMIT)).keep_json());
    let error = match cluster.log_in().await {
        Ok(mut client) => return Ok((client.send(request).await?, Some(client.current_node().to_owned()))),
        Err(error) => error,
    };
    let mut local = if is_unavailable(&error) { cluster.read_stale(request).await } else { None };
    if local.is_none() {
        let diagnostics = args.local.without_quorum(cluster).await;
        local = diagnostics.and_then(|all| serde_json::from_str(all.nodes.first()?.files.get(PROBLEMS_FILE)?).ok());
    }
    local.inspect(|_| eprintln!("{LOCAL_ANSWER}")).map(|problems| (problems, None)).ok_or(error)
}

/// Returns a problem with its steps. Pages of the manual become their URLs on `node`.
fn with_advice(problem: &ClusterProblem, node: Option<&str>) -> String {
    let mut lines = vec![format!("{}: {}", problem.kind, problem.detail)];
    for (number, step) in (1..).zip(&problem.advice.steps) {
        let words = step.text.split(' ').map(|word| match node {
            Some(node) if (word.starts_with("docs/") || word.starts_with("deploy/")) && word.contains(".md") => {
                format!("{node}/manual/{word}")
            }
            _ => word.to_owned(),
        });
        lines.push(format!("  {number}. {}", words.collect::<Vec<_>>().join(" ")));
        lines.extend(step.command.lines().map(|line| format!("       {line}")));
    }
    lines.iter().map(|line| escaped(line) + "\n").collect()
}

/// Returns the time since `since` in its largest unit, such as `3h`.
fn age(since: ApiTimestamp) -> String {
    let began = UNIX_EPOCH + Duration::from_millis(since.timestamp().as_millis());
    let millis = u128::from(SystemTime::now().duration_since(began).unwrap_or_default().as_secs()) * 1_000;
    let unit = UNITS.into_iter().find(|(_, length)| millis >= u128::from(*length));
    unit.map_or_else(|| "0s".to_owned(), |(unit, length)| format!("{}{unit}", millis / u128::from(length)))
}

#[cfg(test)]
mod tests {
    use muster_api::problems::Problems;
    use serde_json::json;

    use super::*;
    use crate::output::table;

    #[test]
    fn advice_is_printed_also_for_an_unknown_kind() {
        let advice = json!({ "action": "Fix", "steps": [{ "text": "Run these.", "command": "one\ntwo" }] });
        let problem = json!({ "kind": "later", "severity": "warning", "detail": "It is broken.", "advice": advice });
        let expected = "later: It is broken.\n  1. Run these.\n       one\n       two\n";
        assert_eq!(with_advice(&serde_json::from_value(problem).unwrap(), None), expected);
    }

    #[test]
    fn advice_links_to_the_manual_of_the_node() {
        let advice = json!({ "action": "Fix", "steps": [{ "text": "See docs/README.md now.", "command": "" }] });
        let problem = json!({ "kind": "later", "severity": "warning", "detail": "It is broken.", "advice": advice });
        let text = with_advice(&serde_json::from_value(problem).unwrap(), Some("https://node-1:55000"));
        assert!(text.ends_with("1. See https://node-1:55000/manual/docs/README.md now.\n"), "{text}");
    }

    #[test]
    fn problems_are_listed_in_the_order_of_the_cluster() {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let since = ApiTimestamp::millis(muster_control::Timestamp::from_secs(now - 3 * 3_600 - 60));
        let advice = json!({ "action": "Fix", "steps": [] });
        let response = json!({ "total": 2, "complete": true, "index": 7, "problems": [
            { "kind": "lost_node", "severity": "critical", "since": since, "advice": advice, "detail": "Node node-2 does not run." },
            { "kind": "flapping_agent", "severity": "warning", "advice": advice, "detail": "Agent web connects again and again." },
        ] });
        let Problems { problems, .. } = serde_json::from_value(response).unwrap();
        let expected = "\
SEVERITY  AGE  KIND            PROBLEM
critical  3h   lost_node       Node node-2 does not run.
warning   -    flapping_agent  Agent web connects again and again.
";
        assert_eq!(table(&problems, &columns(true)), expected);
        assert!(table(&problems, &columns(false)).contains("\nlost_node       Node node-2 does not run.  "));
    }
}
