//! `muster problems`: what an operator should look at.

use clap::Args;
use muster_api::problems::{ClusterProblem, ListProblems};
use muster_api::received_field;

use crate::client::{ClusterArgs, MAX_LIMIT};
use crate::output::{Column, OutputArgs, cell, print_list};

const COLUMNS: [Column<ClusterProblem>; 2] =
    [("KIND", |problem| cell(&problem.kind)), ("PROBLEM", |problem| cell(&problem.detail))];

/// Arguments of `muster problems`.
#[derive(Debug, Args)]
pub struct ProblemsArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Prints the problems. The most serious one comes first.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(args: &ProblemsArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let response = client.send(ListProblems::request().with_parameter("limit", MAX_LIMIT).keep_json()).await?;
    let problems = received_field!(response, problems).into_items();
    print_list(&problems, args.output.format, &COLUMNS, |problem| cell(&problem.kind))
}

#[cfg(test)]
mod tests {
    use muster_api::problems::Problems;
    use serde_json::json;

    use super::*;
    use crate::output::table;

    #[test]
    fn problems_are_listed_in_the_order_of_the_cluster() {
        let response = json!({ "total": 2, "index": 7, "problems": [
            { "kind": "lost_node", "node": "node-2", "detail": "Node node-2 does not run." },
            { "kind": "flapping_agent", "agent": "001", "detail": "Agent web connects again and again." },
        ] });
        let Problems { problems, .. } = serde_json::from_value(response).unwrap();
        let expected = "\
KIND            PROBLEM
lost_node       Node node-2 does not run.
flapping_agent  Agent web connects again and again.
";
        assert_eq!(table(&problems, &COLUMNS), expected);
    }
}
