# Prometheus alert rules for muster. docs/operations/monitoring.md explains each alert.
# The annotation `runbook` names a section of the manual, which every node serves below https://NODE:55000/manual/.
#
# The rules expect one scrape job per cluster, with all of its nodes. Its name starts with "muster".

groups:
  - name: muster
    rules:
      # 1: ready, 0: not ready or not reachable.
      - record: muster:node_ready
        expr: muster_raft_ready{job=~"muster.*"} or up{job=~"muster.*"} * 0

      # Duration of a typical synced write.
      - record: muster:log_sync_seconds:median5m
        expr: histogram_quantile(0.5, sum by (job, instance, le) (rate(muster_raft_log_sync_seconds_bucket[5m])))

      # The cluster clock corrects itself only slowly, so the majority counts.
      - record: muster:clock_ahead_seconds
        expr: |
          muster_clock_ahead_seconds
          - on (job) group_left () quantile by (job) (0.5, muster_clock_ahead_seconds)

      # Counters with a cause appear with the first drop. `increase` does not see this drop, so new series count as a whole.
      - record: muster:events_dropped:increase5m
        expr: |
          sum by (job, instance, cause) (
            increase(muster_agent_events_dropped_total{cause!~"mark|no_sink"}[5m]) > 0
            or
            (muster_agent_events_dropped_total{cause!~"mark|no_sink"}
              unless muster_agent_events_dropped_total offset 5m
              and on (job, instance) up offset 5m == 1)
          )
      - record: muster:datagrams_dropped:increase5m
        expr: |
          sum by (job, instance, cause) (
            increase(muster_agent_datagrams_dropped_total{cause="busy"}[5m]) > 0
            or
            (muster_agent_datagrams_dropped_total{cause="busy"}
              unless muster_agent_datagrams_dropped_total offset 5m
              and on (job, instance) up offset 5m == 1)
          )
      - record: muster:responses_dropped:increase5m
        expr: |
          sum by (job, instance, cause) (
            increase(muster_analysis_answers_dropped_total{cause=~"busy|expired|failed|too_long|unknown"}[5m]) > 0
            or
            (muster_analysis_answers_dropped_total{cause=~"busy|expired|failed|too_long|unknown"}
              unless muster_analysis_answers_dropped_total offset 5m
              and on (job, instance) up offset 5m == 1)
          )

      - alert: MusterNotMonitored
        expr: absent(up{job=~"muster.*"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus has no scrape job whose name starts with "muster".
          runbook: docs/operations/monitoring.md#set-up-prometheus-and-grafana

      - alert: MusterClusterUnavailable
        expr: max by (job) (muster:node_ready) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No node of {{ $labels.job }} is ready. The cluster accepts no changes.
          runbook: docs/operations/lost-node.md#two-of-three-nodes-are-lost

      - alert: MusterNodeDown
        expr: up{job=~"muster.*"} == 0 unless on (job) max by (job) (muster:node_ready) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} does not respond.
          runbook: docs/operations/lost-node.md#a-node-is-lost

      # A full disk has an alert of its own. A node that restarts is not ready for a while.
      - alert: MusterNodeNotReady
        expr: |
          muster_raft_ready{job=~"muster.*"} == 0
          unless on (job) max by (job) (muster:node_ready) == 0
          unless on (job, instance) muster_raft_not_ready{reason=~"disk_full|stopped"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} runs, but is not ready. GET /readyz returns the reason.
          runbook: docs/operations/monitoring.md#node-health

      - alert: MusterDiskAlmostFull
        expr: muster_disk_free_bytes < 4 * muster_disk_reserve_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Only {{ $value | humanize1024 }}B are free in the data directory of node {{ $labels.instance }}.
          runbook: docs/operations/runbook.md#a-disk-is-full

      - alert: MusterDiskSlow
        expr: muster:log_sync_seconds:median5m > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of node {{ $labels.instance }} needs {{ $value | humanizeDuration }} for a synced write.
          runbook: docs/operations/runbook.md#a-disk-is-slow-or-a-host-is-overloaded

      - alert: MusterClockWrong
        expr: abs(muster:clock_ahead_seconds) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of node {{ $labels.instance }} differs from the others by {{ $value | humanizeDuration }}.
          runbook: docs/operations/runbook.md#a-clock-is-wrong

      - alert: MusterCertificateExpires
        expr: |
          min by (job) (
            muster_certificate_expiry_timestamp_seconds - time() < 14 * 86400
            unless muster_certificate_expiry_timestamp_seconds - time() > muster_certificate_lifetime_seconds / 4
          )
        labels: { severity: warning }
        annotations:
          summary: A certificate of {{ $labels.job }} expires in {{ $value | humanizeDuration }}.
          runbook: docs/operations/certificates.md#renew-a-certificate

      # Nodes often share a file, so the alert counts for the cluster.
      - alert: MusterCertificateRefused
        expr: max by (job) (muster_certificate_refused) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A node of {{ $labels.job }} refuses changed certificate files. Its next start may fail.
          runbook: docs/operations/certificates.md#if-a-node-refuses-the-new-files

      # A node that has just joined reads the whole history at once. Therefore the lowest value of all ready nodes counts.
      # A slow disk has an alert of its own.
      - alert: MusterLeaderUnstable
        expr: |
          min by (job) (
            muster_raft_term - min_over_time(muster_raft_term[15m]) and muster_raft_ready == 1
          ) > 5
          unless on (job) max_over_time(muster:log_sync_seconds:median5m[15m]) > 0.1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} had {{ $value }} elections in 15 minutes."
          runbook: docs/operations/runbook.md#a-disk-is-slow-or-a-host-is-overloaded

      - alert: MusterAgentsDisconnected
        expr: |
          min by (job) (
            muster_agents{status="disconnected"} - min_over_time(muster_agents{status="disconnected"}[1h])
            and ignoring (status) muster_raft_ready == 1
          )
          > 0.1 * max by (job) (sum without (status) (muster_agents))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents of {{ $labels.job }} became disconnected within one hour."
          runbook: docs/operations/monitoring.md#many-agents-disconnect-at-once

      - alert: MusterRolloutStopped
        expr: |
          min by (job, cause) (
            muster_commands_stopped{cause=~"failures|canary|deadline|unproven|too_few_confirmed"}
            - min_over_time(muster_commands_stopped{cause=~"failures|canary|deadline|unproven|too_few_confirmed"}[15m])
            and ignoring (cause) muster_raft_ready == 1
          ) > 0
        labels: { severity: warning }
        annotations:
          summary: A command of {{ $labels.job }} stopped after agents had failed. The remaining agents do not get it.
          runbook: docs/guide/configuration.md#when-agents-reject-a-change

      - alert: MusterEventsDropped
        expr: muster:events_dropped:increase5m > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} drops events of agents, cause {{ $labels.cause }}.
          runbook: docs/operations/events.md#what-can-be-lost-or-duplicated

      # The backlog from a restart of the manager is gone sooner.
      - alert: MusterEventsLate
        expr: >-
          (muster_agent_events_oldest_seconds > 30 unless on (job, instance) muster_manager_interface_up{interface="events"} == 0)
          or muster_https_agent_event_batches_oldest_seconds > 30
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "Events wait on node {{ $labels.instance }}, so their alerts are late. Run: muster problems --advice"
          runbook: docs/operations/events.md#if-some-agents-are-noisy

      # A restart of the manager takes less time.
      - alert: MusterManagerInterfaceDown
        expr: muster_manager_interface_up == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: The interface {{ $labels.interface }} between node {{ $labels.instance }} and its Wazuh manager does not work.
          runbook: docs/operations/events.md#if-the-analysis-daemon-stays-down

      - alert: MusterDatagramsDropped
        expr: muster:datagrams_dropped:increase5m > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} gets datagrams faster than it processes them, and drops some.
          runbook: docs/operations/monitoring.md#alerts

      # A node that is not ready cannot commit responses. This has an alert of its own.
      - alert: MusterResponsesDropped
        expr: |
          muster:responses_dropped:increase5m > 0
          unless on (job, instance) min_over_time(muster:node_ready[10m]) == 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} drops active responses or replies, cause {{ $labels.cause }}.
          runbook: docs/reference/problems.md#lost_responses

      - alert: MusterKeyConflict
        expr: sum by (job) (increase(muster_agent_key_contests_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Two machines use the key of one agent of {{ $labels.job }}.
          runbook: docs/guide/agent-not-connecting.md#4-enroll-the-agent-again

      - alert: MusterGroupFilesNotApplied
        expr: sum by (job) (muster_agents_without_bundle) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents of {{ $labels.job }} do not apply their group files."
          runbook: docs/reference/problems.md#outstanding_files

      # After a restart, a node that is not ready cannot read its records.
      - alert: MusterStreamInterrupted
        expr: min by (job, stream) (muster_stream_up and on (job, instance) muster_raft_ready == 1) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The target of the stream {{ $labels.stream }} of {{ $labels.job }} accepts no records.
          runbook: docs/operations/audit.md#send-the-log-to-a-file-syslog-or-a-siem

      # A failed backup is late too, and a missing one has the time 0. A node that is not ready has an alert of its own.
      - alert: MusterBackupOld
        expr: |
          time() - muster_backup_last_success_timestamp_seconds > muster_backup_interval_seconds + 600
          unless on (job, instance) muster:node_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The backup of node {{ $labels.instance }} is missing, has failed or is late.
          runbook: docs/reference/problems.md#failed_backup

      # Only the leader sends. Between two attempts, it waits for up to 10 minutes.
      - alert: MusterNotificationsNotSent
        expr: |
          sum by (job, receiver) (increase(muster_notifications_total{result="failure"}[15m])) > 0
          unless sum by (job, receiver) (increase(muster_notifications_total{result="success"}[15m])) > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: Notifications of {{ $labels.job }} do not reach the receiver {{ $labels.receiver }}.
          runbook: docs/operations/monitoring.md#send-notifications

      # All kinds of problems without a rule above, with their own severity. The range bridges a change of the leader.
      # tests/tests/repository/golden/problems.rs writes the list of kinds.
      - alert: MusterProblem
        expr: |
          max by (job, kind, severity) (max_over_time(
            muster_problems{kind!~"no_quorum|restored_node|lost_node|quorum_at_risk|low_disk_space|alerts_disk_full|slow_disk|unstable_leader|wrong_clock|expiring_certificate|refused_certificate|manager_interface|late_events|manager_password|ruleset_drift|failed_backup|old_backup|missing_backup|rolled_back_change|stopped_command|outstanding_files|silent_agents|key_conflict"}[2m]
          )) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.kind }}. Run: muster problems --advice"
          runbook: docs/reference/problems.md
