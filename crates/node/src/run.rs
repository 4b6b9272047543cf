//! Parses the command line, runs the command and returns the exit code.

use std::process::ExitCode;

use clap::FromArgMatches;
use muster_cli::input::local_path::expand_arguments;
use muster_cli::output::fit_tables_to_terminal;
use muster_cli::{
    agents, audit, cluster, commands, config, events, export, groups, import, login, problems, ruleset, security,
};

use crate::cli::{Cli, Command, command_line, completion};
use crate::failure::{Exit, Failure, PREFIX};
use crate::{certs, container, dev, health, manager, notify, serve, snapshot, usage};

/// Runs the program.
pub fn main() -> ExitCode {
    let matches = usage::parse(expand_arguments(command_line()), &usage::arguments());
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => return usage::report(&error, &command_line()),
    };
    if !cli.wide {
        fit_tables_to_terminal();
    }
    match run(cli.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("{PREFIX}{failure}");
            failure.code()
        }
    }
}

fn run(command: Command) -> Result<(), Failure> {
    muster_net::install_crypto_provider();
    if let Command::Certs(command) = command {
        return certs::run(&command);
    }
    let runtime = muster_raft::runtime_builder("muster")
        .on_thread_park(muster_gateway::events::let_events_collect)
        .build()
        .map_err(|error| Failure::new(Exit::Other, anyhow::Error::new(error).context("cannot start threads")))?;
    let result = runtime.block_on(async {
        match command {
            Command::Serve(args) => serve::run(&args).await,
            Command::KeepSocket(args) => {
                serve::kept_socket::socket_keeper::run(&args).await.map_err(|error| Failure::new(Exit::Other, error))
            }
            Command::Dev(args) => dev::run(&args).await,
            Command::Simulate(args) => {
                muster_simulator::run(*args).await.map_err(|error| Failure::new(Exit::Other, error))
            }
            Command::Drill(args) => muster_simulator::drill::run(&args).await.map_err(Failure::from),
            Command::Cluster(command) => cluster::run(&command).await.map_err(Failure::from),
            Command::Security(command) => security::run(&command).await.map_err(Failure::from),
            Command::Import(args) => import::run(&args).await.map_err(Failure::from),
            Command::Export(args) => export::run(&args).await.map_err(Failure::from),
            Command::Snapshot(command) => snapshot::run(&command).await,
            Command::Health(args) => health::run(&args).await,
            Command::Debug(args) => {
                cluster::debug::run(&args, serve::diagnostics::of_this_host).await.map_err(Failure::of_request)
            }
            Command::Groups(command) => groups::run(&command).await.map_err(Failure::from),
            Command::Container(command) => container::run(&command).await,
            Command::Host(command) => crate::host::run(&command).await,
            Command::Manager(command) => manager::run(&command).await,
            Command::Ruleset(command) => ruleset::run(&command).await.map_err(Failure::from),
            Command::Config(command) => config::run(&command).await.map_err(Failure::from),
            Command::Notify(command) => notify::run(&command).await,
            Command::Login(args) => login::log_in(&args).await.map_err(Failure::of_request),
            Command::Logout(args) => login::log_out(&args).await.map_err(Failure::of_request),
            Command::Whoami(args) => login::whoami::run(&args).await.map_err(Failure::of_request),
            Command::Contexts(command) => login::contexts::run(&command).map_err(Failure::of_request),
            Command::Roles(command) => security::roles::run(&command).await.map_err(Failure::of_request),
            Command::Policies(command) => security::policies::run(&command).await.map_err(Failure::of_request),
            Command::RoleMappings(command) => security::mappings::run(&command).await.map_err(Failure::of_request),
            Command::Agents(command) => agents::run(&command).await.map_err(Failure::of_request),
            Command::Commands(command) => commands::run(&command).await.map_err(Failure::of_request),
            Command::ApiKeys(command) => security::api_keys::run(&command).await.map_err(Failure::of_request),
            Command::Users(command) => security::users::run(&command).await.map_err(Failure::of_request),
            Command::Audit(args) => audit::run(&args).await.map_err(Failure::from),
            Command::Events(args) => events::run(&args).await.map_err(Failure::of_request),
            Command::Problems(args) => problems::run(&args).await.map_err(Failure::of_request),
            Command::History(args) => muster_cli::history::run(&args).await.map_err(Failure::of_request),
            Command::Completion(args) => completion::complete(&args, command_line()).await.map_err(Failure::of_request),
            Command::ManPages(args) => completion::write_man_pages(&args, command_line()).map_err(Failure::of_request),
            Command::Certs(_) => Ok(()),
        }
    });
    // A thread may still block, for example in a read of standard input. It must not delay the exit.
    runtime.shutdown_background();
    result
}

#[cfg(test)]
mod tests {
    use std::any::TypeId;
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn every_path_on_the_command_line_is_expanded() {
        fn paths(command: &clap::Command) -> usize {
            let own = command.get_arguments().filter(|arg| arg.get_value_parser().type_id() == TypeId::of::<PathBuf>());
            own.count() + command.get_subcommands().map(paths).sum::<usize>()
        }
        let command = expand_arguments(command_line());
        assert_eq!(paths(&command), paths(&command_line()), "the type of the arguments stays the same");
        let matches = command.clone().try_get_matches_from(["muster", "dev", "--dir=~/x"]).unwrap();
        let Command::Dev(args) = Cli::from_arg_matches(&matches).unwrap().command else { panic!("another command") };
        assert_eq!(args.dir, std::env::home_dir().unwrap().join("x"));
        let error = command.try_get_matches_from(["muster", "groups", "check", "~ops/agent.conf"]).unwrap_err();
        assert!(error.to_string().contains("instead of ~ops"), "{error}");
    }
}
