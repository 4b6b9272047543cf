//! Limits for open files and ports, which a large fleet reaches first.

use anyhow::{Context, bail};
use muster_net::ephemeral_ports;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Number of file descriptors that the process needs besides one per agent.
const OTHER_FILES: usize = 64;

/// Raises the limit of open files if the agents need it.
///
/// # Errors
/// Fails if the system does not allow it. The error explains how to raise the limit.
pub(crate) fn allow_agents(agents: usize) -> anyhow::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    if let Some(raised) = raised(limit, agents)? {
        setrlimit(Resource::Nofile, raised).context("cannot raise the limit of open files")?;
    }
    Ok(())
}

/// Returns the new limit, if the current one is too low.
fn raised(limit: Rlimit, agents: usize) -> anyhow::Result<Option<Rlimit>> {
    let needed = (agents + OTHER_FILES) as u64;
    if limit.current.is_none_or(|current| current >= needed) {
        return Ok(None);
    }
    match limit.maximum {
        Some(maximum) if maximum < needed => bail!(
            "{agents} agents need {needed} open files, but the hard limit is {maximum}. Raise it with `ulimit -Hn {needed}` as \
             root in the shell that starts this program, with LimitNOFILE={needed} in a systemd unit, or with \
             --ulimit nofile={needed} for a container; or distribute the agents over several processes"
        ),
        maximum => Ok(Some(Rlimit { current: Some(needed), maximum })),
    }
}

/// Checks that there are enough source ports for all agents, if the port range is known.
///
/// # Errors
/// Fails if there are too few ports. The error explains how to add some.
pub(crate) fn ensure_ports(needed: usize, servers: usize, sources: usize) -> anyhow::Result<()> {
    let Some(ports) = ephemeral_ports::range().map(|range| range.len()) else { return Ok(()) };
    let capacity = ports * servers.max(1) * sources.max(1);
    if needed > capacity {
        bail!(
            "the agents need {needed} source ports, but there are only {ports} per address and server: add further \
             addresses of this machine with --source, or increase net.ipv4.ip_local_port_range"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(current: u64, maximum: u64) -> Rlimit {
        Rlimit { current: Some(current), maximum: Some(maximum) }
    }

    #[test]
    fn the_soft_limit_is_raised_as_far_as_needed() {
        assert_eq!(raised(limit(1_024, 524_288), 20_000).unwrap(), Some(limit(20_064, 524_288)));
        assert_eq!(raised(limit(1_024, 4_096), 960).unwrap(), None);
        assert_eq!(raised(Rlimit { current: None, maximum: None }, 20_000).unwrap(), None);
    }

    #[test]
    fn low_hard_limit_is_reported_with_a_fix() {
        let error = raised(limit(1_024, 4_096), 20_000).unwrap_err().to_string();
        for piece in ["need 20064 open files", "hard limit is 4096", "ulimit -Hn 20064", "LimitNOFILE=20064"] {
            assert!(error.contains(piece), "{error}");
        }
    }

    #[test]
    fn port_shortage_is_reported_with_a_fix() {
        assert!(ensure_ports(1_000_000, 1, 1).unwrap_err().to_string().contains("--source"));
        assert!(ensure_ports(10, 1, 1).is_ok());
    }
}
