//! Text of `muster simulate --help` behind the list of options.

use crate::fleet::fault_profile::FaultProfile;

/// Behaviour of agents.
const WHAT_AGENTS_DO: &str = "\
Agent behaviour:
  An agent enrolls (TLS, port 1515), connects to a node (port 1514), sends keepalives, replies to requests and executes
  restarts as a real agent of its version does. For a restart it replies, sends its shutdown message, disconnects, connects
  again and reports \"Agent started\". Several restarts run one after the other. An agent stores group files, verifies and
  reports their checksum, and then reloads (since 4.14) or restarts. If an agent loses its node, it connects to the same
  node again, then requests a new key, and then uses the next node.

  From version 5.0 on, an agent uses port 1517 only. It sends an HTTPS request every ten seconds, each to the next node,
  as through a load balancer. The responses contain its commands. An agent that is upgraded to 5.0 switches to this port,
  and keeps its id and key. Support for Wazuh 5.x is experimental, and was not tested against an official agent.

  On 4.x agents, two daemons stop while agent.conf contains <!-- simulated agents lose their collector -->.
  Agents of all versions reject an agent.conf that is invalid, or that contains <!-- simulated agents reject this -->.
  They store it, report the rejection, and neither reload nor restart.";

/// Output and examples.
pub(crate) const WHAT_YOU_SEE: &str = "\
Output:
  Every five seconds, a progress line appears on standard error. At the end, after --duration or Ctrl-C, all
  totals appear on standard output as one line of JSON. With --each, a file contains the counters of each agent.
  `restarts_doubled` counts restarts that arrived twice with the same number. It must be 0.
  `fewest_online` is the smallest number of pre-5.0 agents that were online at the same time, after all had connected.

  Each agent needs one open file. The program raises the soft limit, and reports an error if the hard limit is too low.

Examples:
  Ten agents for the cluster of `muster dev`, until Ctrl-C:
    muster simulate

  300 agents for two minutes, with 50 moves per second and restarts of half a second:
    muster simulate --agents 300 --move-rate 50 --duration 2m --restart-gap 500ms

  Agents of different versions with both transports and ciphers, some of them with faults:
    muster simulate --agents 400 --agent-version mix --transport tcp,udp --cipher aes,blowfish \\
      --behave never-answers=2,flaps=5,clones=1,garbage=1 --seed 7 --each agents.jsonl

  100 agents of version 5.0, which enroll with the token in WAZUH_ENROLLMENT_TOKEN and use the address in it:
    muster simulate --agents 100 --agent-version 5.0

  20,000 agents for another cluster, with 5,000 events per second. Further runs reuse their identities. The nodes need
  enrollment.enrollments_per_address = 0, because all agents enroll from one address:
    muster simulate --nodes n1:1514,n2:1514,n3:1514 --enroll n1:1515,n2:1515,n3:1515 --agents 20000 --keys sim.keys \\
      --ramp 30s --events 5000";

/// Returns the text behind the list of options.
pub(crate) fn help() -> String {
    let behaviours: String =
        FaultProfile::ALL.iter().map(|profile| format!("\n  {:<19} {}", profile.name(), profile.help())).collect();
    format!(
        "{WHAT_AGENTS_DO}\n\nFault profiles for --behave:{behaviours}\n  Connection faults and reply faults have \
         no effect on agents of version 5.0 or later.\n\n{WHAT_YOU_SEE}"
    )
}
