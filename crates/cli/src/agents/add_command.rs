//! `muster agents add-command`: prints the command that makes a machine an agent.

use clap::{Args, ValueEnum};
use muster_api::add_command::{AddCommandQuery, GetAddCommand, PasswordSource};

use super::selection::word;
use crate::client::{ClusterArgs, names};
use crate::output::{Format, OutputArgs, cell, print, structured};

/// Arguments of `muster agents add-command`.
#[derive(Debug, Args)]
pub struct AddCommandArgs {
    /// Operating system of the machine.
    #[arg(long, value_enum, default_value = "debian", ignore_case = true)]
    system: System,
    /// Groups for the agent, comma separated. Default: the groups in the machine's ossec.conf, or the "default" group.
    #[arg(long, value_name = "GROUP", value_delimiter = ',', value_parser = word)]
    group: Vec<String>,
    /// Name of the agent. Default: the name in the machine's ossec.conf, or the host name.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Addresses that the agent connects to, comma separated, for example a load balancer. The second port is for
    /// enrollment, and defaults to the first port plus 1. Default: api.agent_addresses, the floating
    /// addresses, or all nodes.
    #[arg(long, value_name = "HOST[:PORT[:PORT]]", value_delimiter = ',')]
    address: Vec<String>,
    /// Include the enrollment password in the printed command. Otherwise that command prompts for the password.
    /// Requires the cluster:update_config permission.
    #[arg(long)]
    include_password: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Family of operating systems.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum System {
    /// Debian and Ubuntu.
    #[value(aliases = ["ubuntu", "deb"])]
    Debian,
    /// Red Hat Enterprise Linux, Rocky, AlmaLinux, Amazon Linux and others with RPM.
    #[value(aliases = ["redhat", "rpm"])]
    Rhel,
    /// Windows, with PowerShell.
    Windows,
    /// macOS.
    Macos,
}

pub(super) async fn run(args: &AddCommandArgs) -> anyhow::Result<()> {
    let request = GetAddCommand::request(&AddCommandQuery {
        system: args.system.to_possible_value().expect("no system is hidden").get_name().into(),
        groups: args.group.clone(),
        name: args.name.clone(),
        addresses: args.address.clone(),
        include_password: args.include_password,
    });
    let mut client = args.cluster.log_in().await?;
    names::check_groups(&mut client, &args.group).await?;
    let response = client.send(request.keep_json()).await?;
    if matches!(args.output.format, Format::Json | Format::Yaml) {
        return Ok(print(&structured(&response, args.output.format)?)?);
    }
    let added = response.value;
    let shell = if args.system == System::Windows { "PowerShell, as administrator" } else { "a shell" };
    eprintln!("Run this on the new machine, in {shell}. `muster agents watch` shows when the agent connects.");
    match added.password {
        PasswordSource::Prompt => eprintln!("The command asks for the enrollment password."),
        PasswordSource::Included => eprintln!("The command contains the enrollment password."),
        PasswordSource::NotNeeded | PasswordSource::Other(_) => {}
    }
    added.warnings.iter().for_each(|warning| eprintln!("warning: {}", cell(warning)));
    Ok(print(&added.command)?)
}
