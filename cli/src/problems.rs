//! `muster problems`: what an operator should look at.

use clap::Args;
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;

use crate::client::{Client, ClusterArgs, encoded_path};
use crate::output::{Column, OutputArgs, print_list};

const COLUMNS: [Column; 2] = [("KIND", "/kind"), ("PROBLEM", "/detail")];

/// Largest page of the API.
const ALL: (&str, &str) = ("limit", "100000");

/// Arguments of `muster problems`.
#[derive(Debug, Args)]
pub struct ProblemsArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Response of `/v1/problems`. The most serious problem comes first.
#[derive(Deserialize)]
struct Problems {
    problems: Vec<Value>,
}

/// Prints the problems.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(args: &ProblemsArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let Problems { problems } = client.ask_for(Method::GET, &encoded_path("/v1/problems", &[ALL])).await?;
    print_list(&problems, args.output.format, &COLUMNS, "kind")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::output::table;

    #[test]
    fn problems_are_listed_in_the_order_of_the_cluster() {
        let response = json!({ "total": 2, "index": 7, "problems": [
            { "kind": "lost_node", "node": "node-2", "detail": "Node node-2 does not run." },
            { "kind": "flapping_agent", "agent": "001", "detail": "Agent web connects again and again." },
        ] });
        let Problems { problems } = serde_json::from_value(response).unwrap();
        let expected = "\
KIND            PROBLEM
lost_node       Node node-2 does not run.
flapping_agent  Agent web connects again and again.
";
        assert_eq!(table(&problems, &COLUMNS), expected);
    }
}
