//! `muster host`: takes a host into a cluster or out of it, or restores a backup on it.
//!
//! Each command checks the host, shows its plan, and records the operator's decision in the [`journal`]. From then on, the
//! [`planner`] returns the next step from the recorded [`state`] and the observed facts, and the [`runner`] performs it.
//! Every step can be repeated. If one fails, the planner also decides whether the command rolls back.

/// Prints a line of progress. Unlike `eprintln`, it continues after the terminal has gone.
macro_rules! progress {
    ($($text:tt)*) => {
        _ = std::io::Write::write_all(&mut std::io::stderr(), muster_cli::output::escaped(&(format!($($text)*) + "\n")).as_bytes())
    };
}

mod address;
mod copied_files;
mod draft;
mod floating;
mod group_files;
mod init;
mod invitation;
mod join;
mod join_client;
mod join_copy;
mod journal;
mod leave;
mod login;
mod machine;
mod manager_files;
mod planner;
mod replacement;
mod restore;
mod runner;
mod sandbox;
mod state;
mod sync;
mod temporary_node;
mod wazuh_role;

use clap::Subcommand;

use crate::failure::{Exit, Failure};

/// Commands for the host that they run on.
#[derive(Debug, Subcommand)]
pub(crate) enum HostCommand {
    /// Creates a cluster on this host, and prints the commands for the other hosts.
    ///
    /// Run it as root on the Wazuh master, on a freshly installed manager, or on a host without a manager. While Wazuh
    /// is still running, the command checks the host, tests the import, shows the plan, and asks for confirmation. Then
    /// it stops the manager, imports its agents, groups, rules and users, and starts muster and the manager. If the
    /// command fails, it rolls back its changes, and Wazuh runs as before. If the command is killed, run it again.
    Init(init::InitArgs),
    /// Adds this host to a cluster, using a join token.
    ///
    /// Run it as root. The command checks the token and the host, shows the plan, and asks for confirmation. The node
    /// creates its own private key, and catches up with the cluster before the Wazuh manager is stopped. New nodes
    /// become voters two at a time, to keep the number odd, until the cluster has five voters. If the command fails, it
    /// rolls back its changes, and Wazuh runs as before. If the command is killed, run it again.
    Join(join::JoinArgs),
    /// Restores a backup on this host, and prints the commands for the other hosts.
    ///
    /// Run it as root, on a host of the previous cluster or on a new host. The command starts a new cluster, so changes
    /// made after the backup are lost. Agents that enrolled later are recovered from the manager's client.keys. The
    /// previous node's data moves to /var/lib/muster-left. If the command fails or is killed, run it again.
    Restore(restore::RestoreArgs),
    /// Creates a join token, and prints the command to run on the new host.
    ///
    /// Run it as root on the host that has the CA key, usually the host where you ran `muster host init`.
    Token(invitation::TokenArgs),
    /// Copies the cluster-wide settings, which must match on all hosts, from another node to this host.
    ///
    /// Run it as root. The command shows the differences in muster.toml, ossec.conf and the scripts that ossec.conf
    /// refers to, and asks for confirmation. Then it validates the files, and restarts the affected services. If a
    /// service fails to start, the previous files are restored. Collectors, syslog inputs and the sections in
    /// node.own_settings are never copied.
    Sync(sync::SyncArgs),
    /// Adds or removes floating addresses (virtual IPs) on this host.
    ///
    /// A floating address is a virtual IP that keepalived moves to a healthy host within seconds, so agents need only
    /// this one address to survive a host failure. Run the same command as root on every host that accepts agents,
    /// starting with the first host. It shows the changes, asks for confirmation, and restarts the node.
    FloatingAddress(floating::FloatingArgs),
    /// Writes the configuration for the service muster-keepalived. Exits with 1 if this host needs no keepalived.
    #[command(hide = true)]
    KeepalivedConfig(floating::KeepalivedArgs),
    /// Runs keepalived for the service muster-keepalived, and reports its faults to the node.
    #[command(hide = true)]
    RunKeepalived(floating::SupervisorArgs),
    /// Removes this host from the cluster, and hands its agents back to the Wazuh manager.
    ///
    /// Run it as root, on the former workers first and on the former master last. The manager gets its previous
    /// configuration back, along with the current agents, groups and rules. The node's files are moved to
    /// /var/lib/muster-left. The command also rolls back an unfinished init or join. If Wazuh cannot take over, muster
    /// is started again. If the command is killed, run it again.
    Leave(leave::LeaveArgs),
}

/// Runs a command.
pub(crate) async fn run(command: &HostCommand) -> Result<(), Failure> {
    let result = match command {
        HostCommand::Init(args) => Box::pin(init::run(args)).await,
        HostCommand::Join(args) => Box::pin(join::run(args)).await,
        HostCommand::Restore(args) => return Box::pin(restore::run(args)).await,
        HostCommand::Token(args) => Box::pin(invitation::run(args)).await,
        HostCommand::Sync(args) => Box::pin(sync::run(args)).await,
        HostCommand::FloatingAddress(args) => Box::pin(floating::run(args)).await,
        HostCommand::KeepalivedConfig(args) => return floating::write_keepalived_config(args),
        HostCommand::RunKeepalived(args) => Box::pin(floating::supervise(args)).await,
        HostCommand::Leave(args) => Box::pin(leave::run(args)).await,
    };
    result.map_err(|error| Failure::new(Exit::Other, error))
}
