"""Writes tests of alerts.yml for promtool, in JSON. tools/monitoring runs them.

Each cluster has three nodes that work for 70 minutes, then a fault for 35 minutes, and no fault after that. The test
fails unless exactly the expected alerts fire in this time.

The faults include those of docs/reference/scorecard.md. For cut links, term and readiness are those that real nodes reported with
the same cuts.
"""

import json
import sys

BEFORE, DURING, AFTER = 70, 35, 25
NODES = ("1", "2", "3")
GONE = "_"
DAY = 86_400
BACKUP = "muster_backup_last_success_timestamp_seconds"


def healthy():
    """Returns the metrics of three working nodes: name, labels and node, with the values of the three phases."""
    metrics = {}
    for node in NODES:
        for name, value in {
            "up": 1,
            "muster_raft_ready": 1,
            "muster_raft_term": 4,
            'muster_raft_not_ready{reason="no_leader"}': 0,
            'muster_raft_not_ready{reason="disk_full"}': 0,
            'muster_raft_not_ready{reason="stopped"}': 0,
            'muster_raft_log_sync_seconds_bucket{le="0.128"}': "0+600",
            'muster_raft_log_sync_seconds_bucket{le="0.256"}': "0+600",
            'muster_raft_log_sync_seconds_bucket{le="+Inf"}': "0+600",
            "muster_disk_free_bytes": 50 << 30,
            "muster_disk_reserve_bytes": 512 << 20,
            "muster_clock_ahead_seconds": 0,
            'muster_certificate_expiry_timestamp_seconds{certificate="api"}': 3650 * DAY,
            'muster_certificate_expiry_timestamp_seconds{certificate="peers"}': 3650 * DAY,
            'muster_certificate_refused{certificate="api"}': 0,
            'muster_agents{status="active"}': 940,
            'muster_agents{status="disconnected"}': 50,
            'muster_agents{status="never_connected"}': 10,
            'muster_commands_stopped{cause="failures"}': 1,
            'muster_commands_stopped{cause="canary"}': 0,
            'muster_commands_stopped{cause="cancelled"}': 3,
            'muster_stream_up{stream="audit"}': 1,
            'muster_manager_interface_up{interface="events"}': 1,
            'muster_manager_interface_up{interface="responses"}': 1,
            'muster_notifications_total{receiver="chat", result="success"}': 0,
            'muster_notifications_total{receiver="chat", result="failure"}': 0,
            "muster_agents_without_bundle": 0,
            "muster_agent_events_oldest_seconds": 0,
            "muster_https_agent_event_batches_oldest_seconds": 0,
            "muster_backup_interval_seconds": 600,
            "muster_agent_key_contests_total": 0,
            # Agents send marks, and without an analysis daemon every event is dropped, which may be intended.
            'muster_agent_events_dropped_total{cause="mark"}': "0+60",
            'muster_agent_events_dropped_total{cause="no_sink"}': "0+900",
            'muster_agent_datagrams_dropped_total{cause="repeated"}': "0+2",
            'muster_analysis_answers_dropped_total{cause="elsewhere"}': "0+5",
        }.items():
            metrics[name, node] = [value, value, value]
        # The time of the newest backup survives a restart.
        metrics[BACKUP, node] = [f"{60 * minute}+60" for minute in (0, BEFORE, BEFORE + DURING)]
    return metrics


def lost(metrics, *nodes):
    """Stops nodes during the fault. Their counters start again from zero."""
    for (name, node), phases in metrics.items():
        if node in nodes:
            phases[1] = 0 if name == "up" else GONE


def change(metrics, name, during, after=None, nodes=NODES):
    """Sets a metric during the fault, and after it if it stays changed."""
    for node in nodes:
        before = metrics.get((name, node), [GONE])[0]
        metrics[name, node] = [before, during, before if after is None else after]


def node_killed(metrics):
    lost(metrics, "1")
    change(metrics, 'muster_problems{kind="lost_node", severity="critical"}', 1, 0, nodes="2")
    change(metrics, "muster_raft_term", 5, 5, nodes="23")
    metrics["muster_raft_term", "1"][2] = 5


def rolling_restart(metrics):
    for minute, node in enumerate(NODES, 1):
        rest = [(1, DURING - minute - 1)]
        change(metrics, "up", [(1, minute), (0, 1), *rest], nodes=node)
        change(metrics, "muster_raft_ready", [(1, minute), (GONE, 1), *rest], nodes=node)
    change(metrics, "muster_raft_term", 7, 7)


def slow_restart(metrics):
    """A node that restarts is not ready for a while."""
    change(metrics, "muster_raft_ready", [(0, 4), (1, DURING - 4)], nodes="1")
    change(metrics, 'muster_raft_not_ready{reason="stopped"}', [(1, 4), (0, DURING - 4)], nodes="1")


def link_lost(metrics):
    """Cuts the link between node 1 and the leader. The third node hears the leader, so it refuses an election."""
    change(metrics, "muster_raft_ready", 0, nodes="1")
    change(metrics, 'muster_raft_not_ready{reason="no_leader"}', 1, nodes="1")
    change(metrics, 'muster_stream_up{stream="audit"}', 0, nodes="1")
    metrics[BACKUP, "1"][1] = 60 * BEFORE
    # Its active responses expire.
    change(metrics, 'muster_analysis_answers_dropped_total{cause="expired"}', "1+4", 130, nodes="1")


def leader_cut_off(metrics):
    """Cuts the links of the leader, in one direction or in both. The others elect a leader that it does not hear."""
    link_lost(metrics)
    change(metrics, "muster_raft_term", 5, 5, nodes="23")


def follower_damaged(metrics):
    """The process ends with code 65 before it opens a port, each time that systemd starts it."""
    lost(metrics, "2")


def leader_with_one_follower(metrics):
    """Stops one of five nodes, and cuts the links between the leader, node 1, and all others except node 2. The others
    elect node 2, so node 1 follows it."""
    for (name, node), phases in list(metrics.items()):
        if node == "3":
            metrics[name, "4"], metrics[name, "5"] = [*phases], [*phases]
    change(metrics, "muster_raft_term", 5, 5, nodes="12345")
    lost(metrics, "5")


def leader_with_one_follower_cut_off(metrics):
    """Does the same, but the others elect node 3, which node 1 does not hear."""
    leader_with_one_follower(metrics)
    link_lost(metrics)


def majority_lost(metrics):
    lost(metrics, "1", "2")
    change(metrics, "muster_raft_ready", 0, nodes="3")
    change(metrics, 'muster_analysis_answers_dropped_total{cause="expired"}', "1+4", 130, nodes="3")


def network_lost(metrics):
    change(metrics, "muster_raft_ready", 0)


def disk_full(metrics):
    change(metrics, "muster_disk_free_bytes", 100 << 20, nodes="1")
    change(metrics, "muster_raft_ready", 0, nodes="1")
    change(metrics, 'muster_raft_not_ready{reason="disk_full"}', 1, nodes="1")
    change(metrics, "muster_raft_term", 5, 5)


def disk_slow(metrics):
    """Delays the syncs of a node by 200 ms."""
    last = 600 * BEFORE
    change(metrics, 'muster_raft_log_sync_seconds_bucket{le="0.128"}', last, f"{last}+600", nodes="1")


def repeated_elections(metrics):
    change(metrics, "muster_raft_term", "5+1", 35)


def disk_slow_with_elections(metrics):
    disk_slow(metrics)
    repeated_elections(metrics)


def clock_wrong(metrics):
    change(metrics, "muster_clock_ahead_seconds", -3600, nodes="2")


def clock_of_leader_wrong(metrics):
    """The cluster clock follows the leader by one tenth of the time."""
    change(metrics, "muster_clock_ahead_seconds", "3600-6", nodes="1")
    change(metrics, "muster_clock_ahead_seconds", "0-6", nodes="23")


def node_joined(metrics):
    for (_, node), phases in metrics.items():
        if node == "3":
            phases[0] = GONE


def agents_lost(metrics):
    change(metrics, 'muster_agents{status="active"}', 700)
    change(metrics, 'muster_agents{status="disconnected"}', 290)


def few_agents_lost(metrics):
    change(metrics, 'muster_agents{status="active"}', 900)
    change(metrics, 'muster_agents{status="disconnected"}', 90)


def rollout_stopped(metrics):
    change(metrics, 'muster_commands_stopped{cause="failures"}', 2, 2)


def stopped_by_hand(metrics):
    change(metrics, 'muster_commands_stopped{cause="cancelled"}', 4, 4)


def receiver_refuses(metrics):
    """The attempts of the leader, with the number of minutes until the next one."""
    attempts = [(6, 2), (7, 1), (8, 2), (9, 4), (10, 9), (11, 10), (12, 7)]
    change(metrics, 'muster_notifications_total{receiver="chat", result="failure"}', attempts, 12, nodes="2")


def receiver_interrupted(metrics):
    """A receiver accepts the notification after 17 minutes, from a new leader."""
    attempts = [(6, 2), (7, 1), (8, 2), (9, 4), (10, DURING - 9)]
    change(metrics, 'muster_notifications_total{receiver="chat", result="failure"}', attempts, 10, nodes="2")
    accepted = [(0, 18), (1, DURING - 18)]
    change(metrics, 'muster_notifications_total{receiver="chat", result="success"}', accepted, 1, nodes="3")


def backup_at(during):
    """Sets the time of a node's newest backup during the fault."""
    return lambda metrics: change(metrics, BACKUP, during, metrics[BACKUP, "2"][2], nodes="2")


def short_certificate(days_left):
    """Gives a node a certificate with a lifetime of six days."""

    def fault(metrics):
        change(metrics, 'muster_certificate_lifetime_seconds{certificate="api"}', 6 * DAY, nodes="2")
        change(metrics, 'muster_certificate_expiry_timestamp_seconds{certificate="api"}', days_left * DAY, nodes="2")

    return fault


def counter(name, first, last, nodes="2"):
    return lambda metrics: change(metrics, name, first, last, nodes=nodes)


def analysis_stopped(metrics):
    counter('muster_manager_interface_up{interface="events"}', 0, 1)(metrics)
    counter("muster_agent_events_oldest_seconds", 230, 0)(metrics)


ANSWERS = "muster_analysis_answers_dropped_total"
FAULTS = [
    ("no fault", lambda metrics: None, {}),
    ("a node is killed or paused, or its disk fails", node_killed, {"MusterNodeDown": 1}),
    ("the nodes restart one after the other", rolling_restart, {}),
    ("a node restarts slowly", slow_restart, {}),
    ("the data of a node is damaged, so it does not start", follower_damaged, {"MusterNodeDown": 1}),
    ("the leader is cut off, cannot receive or cannot send", leader_cut_off, {"MusterNodeNotReady": 1}),
    ("a follower is cut off, or only from the leader", link_lost, {"MusterNodeNotReady": 1}),
    # These are two faults. The failed node has its alert. The cut links raise one only if the former leader does not
    # reach the next one. Otherwise it is ready again within seconds.
    ("a node fails, the leader reaches one, which leads next", leader_with_one_follower, {"MusterNodeDown": 1}),
    (
        "a node fails, the leader reaches one, and another one leads next",
        leader_with_one_follower_cut_off,
        {"MusterNodeDown": 1, "MusterNodeNotReady": 1},
    ),
    ("the disk of a node is full", disk_full, {"MusterDiskAlmostFull": 1}),
    ("the disk of a node is slow", disk_slow, {"MusterDiskSlow": 1}),
    ("a slow disk causes elections", disk_slow_with_elections, {"MusterDiskSlow": 1}),
    ("the clock of a follower is wrong", clock_wrong, {"MusterClockWrong": 1}),
    ("the clock of the leader is wrong", clock_of_leader_wrong, {"MusterClockWrong": 1}),
    ("two of three nodes are lost", majority_lost, {"MusterClusterUnavailable": 1}),
    ("all nodes are killed", lambda metrics: lost(metrics, *NODES), {"MusterClusterUnavailable": 1}),
    ("no node reaches another one", network_lost, {"MusterClusterUnavailable": 1}),
    ("a slow network causes elections", repeated_elections, {"MusterLeaderUnstable": 1}),
    ("a node joins", node_joined, {}),
    ("a quarter of the agents disconnects", agents_lost, {"MusterAgentsDisconnected": 1}),
    ("a few agents disconnect", few_agents_lost, {}),
    ("a rollout stops after failures", rollout_stopped, {"MusterRolloutStopped": 1}),
    ("a user stops a rollout", stopped_by_hand, {}),
    (
        "the analysis daemon is gone for one event",
        counter('muster_agent_events_dropped_total{cause="absent"}', 1, 1),
        {"MusterEventsDropped": 1},
    ),
    (
        "the analysis daemon is too slow",
        counter('muster_agent_events_dropped_total{cause="busy"}', "7+50", 1600),
        {"MusterEventsDropped": 1},
    ),
    ("an agent floods the analysis daemon", counter("muster_agent_events_oldest_seconds", 230, 0), {"MusterEventsLate": 1}),
    ("the analysis daemon is stopped", analysis_stopped, {"MusterManagerInterfaceDown": 1}),
    ("the engine is slow", counter("muster_https_agent_event_batches_oldest_seconds", 90, 0), {"MusterEventsLate": 1}),
    ("events wait during a restart", counter("muster_agent_events_oldest_seconds", [(90, 2), (0, DURING - 2)], 0), {}),
    (
        "too many datagrams arrive",
        counter('muster_agent_datagrams_dropped_total{cause="busy"}', "7+50", 1600),
        {"MusterDatagramsDropped": 1},
    ),
    ("one active response is lost", counter(ANSWERS + '{cause="busy"}', 1, 1), {"MusterResponsesDropped": 1}),
    ("an agent closes its connection", counter(ANSWERS + '{cause="gone"}', 1, 1), {}),
    (
        "two machines use one key",
        counter("muster_agent_key_contests_total", "1+1", 31),
        {"MusterKeyConflict": 1},
    ),
    (
        "a certificate expires next week",
        counter('muster_certificate_expiry_timestamp_seconds{certificate="api"}', 7 * DAY, 3650 * DAY),
        {"MusterCertificateExpires": 1},
    ),
    (
        "the key of a new certificate is missing",
        counter('muster_certificate_refused{certificate="api"}', 1, 0),
        {"MusterCertificateRefused": 1},
    ),
    (
        "a syslog receiver is gone",
        counter('muster_stream_up{stream="audit"}', 0, 1),
        {"MusterStreamInterrupted": 1},
    ),
    (
        "a remoted takes the socket for active responses",
        counter('muster_manager_interface_up{interface="responses"}', 0, 1),
        {"MusterManagerInterfaceDown": 1},
    ),
    (
        "a manager restarts",
        counter('muster_manager_interface_up{interface="responses"}', [(0, 2), (1, DURING - 2)], 1),
        {},
    ),
    ("a short-lived certificate is about to be renewed", short_certificate(2), {}),
    ("a short-lived certificate was not renewed", short_certificate(1), {"MusterCertificateExpires": 1}),
    (
        "events have no receiver",
        counter('muster_problems{kind="events_without_receiver", severity="critical"}', 1, 0),
        {"MusterProblem": 1},
    ),
    ("the backups of a node fail", backup_at(60 * BEFORE), {"MusterBackupOld": 1}),
    ("a node has no backup", backup_at(0), {"MusterBackupOld": 1}),
    ("a backup is a few minutes late", backup_at([(60 * BEFORE, 18), (60 * (BEFORE + 18), DURING - 18)]), {}),
    ("a receiver refuses all notifications", receiver_refuses, {"MusterNotificationsNotSent": 1}),
    ("a receiver is gone for a few minutes", receiver_interrupted, {}),
    ("agents refuse their files", counter("muster_agents_without_bundle", 4, 4), {"MusterGroupFilesNotApplied": 1}),
]


def values(phases):
    """Converts the three phases to the notation of promtool, with one value per minute. A phase may be a list of values,
    each with its number of minutes."""
    parts = []
    for value, minutes in zip(phases, (BEFORE, DURING, AFTER), strict=True):
        if value == GONE:
            # Prometheus marks a series as stale when its target does not respond.
            parts.append(f"stale _x{minutes - 1}")
        elif isinstance(value, list):
            parts += [GONE if part == GONE else f"{part}+0x{length - 1}" for part, length in value]
        elif isinstance(value, str):
            parts.append(f"{value}x{minutes - 1}")
        else:
            parts.append(f"{value}+0x{minutes - 1}")
    return " ".join(parts)


def series(job, name, node):
    metric, _, labels = name.rstrip("}").partition("{")
    target = f'job="{job}", instance="node-{node}:55000"'
    return f"{metric}{{{', '.join(filter(None, (target, labels)))}}}"


def cluster(job, fault):
    """Returns the series of one cluster with one fault."""
    metrics = healthy()
    fault(metrics)
    # Counters that grow all the time continue from the value of the phase before.
    for phases in metrics.values():
        if isinstance(phases[0], str) and phases[0] != GONE and phases[0] == phases[2]:
            first, step = map(int, phases[0].split("+"))
            if phases[1] != GONE:
                phases[1] = f"{first + step * BEFORE}+{step}"
                phases[2] = f"{first + step * (BEFORE + DURING)}+{step}"
    return [{"series": series(job, *key), "values": values(phases)} for key, phases in metrics.items()]


def query(alerts, selector=""):
    """Compares all alerts that fired at any time, and the number of their series."""
    return {
        "expr": f'count by (alertname) (count_over_time(ALERTS{{alertstate="firing"{selector}}}[3h]))',
        "eval_time": f"{BEFORE + DURING + AFTER - 1}m",
        "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": count} for alert, count in alerts.items()],
    }


def main():
    # All clusters are in one test, because promtool needs a second for each test. No alert may depend on another cluster.
    input_series, queries = [], []
    for job, fault, alerts in FAULTS:
        input_series += cluster(f"muster: {job}", fault)
        queries.append(query(alerts, f', job="muster: {job}"'))
    other = {"series": 'up{job="other", instance="a"}', "values": f"1+0x{BEFORE + DURING + AFTER - 1}"}
    tests = [
        {"interval": "1m", "input_series": input_series, "promql_expr_test": queries},
        {"interval": "1m", "input_series": [other], "promql_expr_test": [query({"MusterNotMonitored": 1})]},
    ]
    json.dump({"rule_files": [sys.argv[1]], "evaluation_interval": "1m", "tests": tests}, sys.stdout, indent=1)


main()
