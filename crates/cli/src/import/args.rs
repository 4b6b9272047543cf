//! Command line of `muster import`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use muster_control::FileKind;

use crate::client::ClusterArgs;
use crate::output::ResultOutput;

/// Arguments of `muster import`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("users").args(["rbac_db", "manager"]).multiple(true)))]
#[command(group(ArgGroup::new("agents").args(["client_keys", "manager"]).multiple(true)))]
pub struct ImportArgs {
    /// The manager's directory, usually /var/ossec. Sets --client-keys, and also --global-db, --groups, --rbac-db and
    /// --ruleset if their files exist. Explicit options take precedence.
    #[arg(long, value_name = "DIRECTORY")]
    manager: Option<PathBuf>,
    /// The manager's etc/client.keys, with the agent keys and all ids in use.
    #[arg(long, value_name = "FILE", required_unless_present_any = ["manager", "ruleset"])]
    client_keys: Option<PathBuf>,
    /// The manager's queue/db/global.db, with registration times, connection times, agent info and ordered groups.
    /// Without it, agents are imported as newly registered and never connected.
    #[arg(long, value_name = "FILE", requires = "agents")]
    global_db: Option<PathBuf>,
    /// The manager's etc/shared. Each directory in it becomes a group with its files. Hidden files are skipped. So are
    /// ar.conf and merged.mg, which the cluster generates itself. Symbolic links within the directory are followed.
    /// The import fails if it would leave out a file that the manager sends to agents: a file above 10 MiB, a name with
    /// unsupported characters, a link that leads out of the directory, or an agent.conf that agents cannot read or that
    /// crashes them. The report lists errors in the other agent.conf files. Existing files in the cluster are never
    /// replaced.
    #[arg(long, value_name = "DIRECTORY", requires = "agents")]
    groups: Option<PathBuf>,
    /// The manager's api/configuration/security/rbac.db, with API users and their password hashes, roles, policies and
    /// rules. Ids and order stay the same, and users keep their passwords. Reserved roles and policies of the cluster
    /// do not change. If a reserved role or policy differs on the manager, the affected users get a copy of the
    /// manager's version. Policies that refer to agent groups require --global-db.
    #[arg(long, value_name = "FILE", requires = "agents")]
    rbac_db: Option<PathBuf>,
    /// The manager's etc directory, or a copy with the folders rules, decoders and lists. The cluster then manages
    /// these folders: it copies the imported files to every host, and reports any extra files on a host as drift.
    /// Hidden, temporary and compiled files are skipped. Existing files in the cluster are never replaced.
    #[arg(long, value_name = "DIRECTORY")]
    ruleset: Option<PathBuf>,
    /// Also import the passwords of wazuh and wazuh-wui, unless they are the manager's default passwords. Without this
    /// option, both users keep their current cluster passwords. A later run does not overwrite passwords that have
    /// changed since.
    #[arg(long, requires = "users")]
    pub(super) reserved_passwords: bool,
    /// Show what would be imported, and change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Skip conflicting items, and import the rest. Existing data in the cluster is not changed. An agent conflicts if
    /// its id, name or address is already in use, or if its id belonged to a removed agent. Skipped agents are listed
    /// in the report, and cannot connect. A group file, rule file, decoder or list conflicts if the cluster has a
    /// different file with the same name. Policies that refer to a skipped agent are skipped too, with their roles and
    /// users, because the id may belong to another agent in the cluster. Group files that cannot be imported are
    /// skipped too, so agents delete them.
    #[arg(long)]
    pub(super) skip_conflicts: bool,
    #[command(flatten)]
    pub(super) output: ResultOutput,
    #[command(flatten)]
    pub(super) cluster: ClusterArgs,
}

/// Paths of the files to import.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SourcePaths {
    /// It is `None` if only the ruleset is imported.
    pub(super) client_keys: Option<PathBuf>,
    pub(super) global_db: Option<PathBuf>,
    pub(super) groups: Option<PathBuf>,
    pub(super) rbac_db: Option<PathBuf>,
    pub(super) ruleset: Option<PathBuf>,
}

impl ImportArgs {
    /// Returns the given paths, and those that exist in the directory of `--manager`.
    pub(super) fn paths(&self) -> SourcePaths {
        let below = |path: &str| self.manager.as_ref().map(|manager| manager.join(path));
        // A path that this user may not see is kept, so that reading it fails with the reason.
        let existing = |path: &str| below(path).filter(|path| path.try_exists().unwrap_or(true));
        let has_ruleset = FileKind::ALL.iter().any(|kind| existing(&format!("etc/{}", kind.folder())).is_some());
        SourcePaths {
            client_keys: self.client_keys.clone().or_else(|| below("etc/client.keys")),
            global_db: self.global_db.clone().or_else(|| existing("queue/db/global.db")),
            groups: self.groups.clone().or_else(|| existing("etc/shared")),
            rbac_db: self.rbac_db.clone().or_else(|| existing("api/configuration/security/rbac.db")),
            ruleset: self.ruleset.clone().or_else(|| below("etc").filter(|_| has_ruleset)),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    fn parse(words: &[&str]) -> Option<SourcePaths> {
        let matches = ImportArgs::augment_args(Command::new("import").no_binary_name(true)).try_get_matches_from(words);
        Some(ImportArgs::from_arg_matches(&matches.ok()?).ok()?.paths())
    }

    #[test]
    fn manager_option_selects_the_existing_sources() {
        let home = tempfile::tempdir().unwrap();
        ["etc/rules", "etc/shared"].iter().for_each(|path| std::fs::create_dir_all(home.path().join(path)).unwrap());
        let below = |path: &str| Some(home.path().join(path));
        let expected = SourcePaths {
            client_keys: below("etc/client.keys"),
            global_db: Some("copy.db".into()),
            groups: below("etc/shared"),
            rbac_db: None,
            ruleset: below("etc"),
        };
        let words = ["--manager", home.path().to_str().unwrap(), "--global-db", "copy.db", "--reserved-passwords"];
        assert_eq!(parse(&words), Some(expected));
        assert_eq!(parse(&["--ruleset", "a"]).unwrap().client_keys, None);
        for wrong in [&[][..], &["--ruleset", "a", "--groups", "b"], &["--client-keys", "a", "--reserved-passwords"]] {
            assert_eq!(parse(wrong), None, "{wrong:?}");
        }
    }
}
