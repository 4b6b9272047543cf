//! Role mappings through which a `run_as` login can take the roles of single sign-on.

use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::{Control, Resource, Scope};

/// Largest number of mappings that the problem names.
const NAMED: usize = 10;

/// Returns the readable mappings that both kinds of login can reach, as one problem.
pub(super) fn without_source(control: &Control, scope: &Scope) -> Option<ClusterProblem> {
    let readable = control.security().rules_of_both_sources().filter(|rule| scope.allows(Resource::Rule(rule.id)));
    let names: Vec<&str> = readable.map(|rule| rule.name.as_str()).collect();
    let listed = names.chunks(NAMED).next()?.join(", ");
    let more = if names.len() > NAMED { " and others" } else { "" };
    let detail = format!(
        "These role mappings apply both to single sign-on and to run_as logins: {listed}{more}. A run_as login states its own claims, so it can take their roles. Give each a source: muster role-mappings change NAME --source sso, or --source run_as."
    );
    Some(ClusterProblem::new(ProblemKind::MappingWithoutSource, Severity::Warning, None, detail))
}
