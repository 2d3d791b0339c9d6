# Alert rules for Prometheus. Each description says what to do.
# docs/reference/troubleshooting.md has an entry for each alert.
#
#   rule_files: [raft_alerts.yml]
#
# The rules find nodes by their metrics, so the job can have any name. Nodes belong to one cluster if
# they have the same job, namespace and cluster labels. See "Alert rules" in
# docs/reference/metrics.md.

groups:
  - name: raft
    rules:
      # One series for each node that responds. raft_build_info adds the name of the cluster.
      - record: instance:raft:up
        expr: >-
          group by (job, namespace, cluster, instance) (
            raft_build_info or on (job, namespace, instance) raft_is_leader
          )

      # One series for each cluster in which a node is in contact with a leader. Such a cluster has a
      # quorum, even if Prometheus cannot reach the leader or the other voters.
      - record: cluster:raft:has_leader
        expr: >-
          group by (job, namespace, cluster) (
            instance:raft:up and on (job, namespace, instance) (
              raft_has_leader == 1 unless raft_leader_contact_age_seconds > 10
            )
          )

      # Only members are remembered. A node that has not joined yet may have a wrong cluster name.
      - record: instance:raft:member
        expr: instance:raft:up unless on (job, namespace, instance) raft_term == 0

      # The three parts find a cluster that responded within the last day, a job named raft* that did
      # not, and a Prometheus without any node.
      - alert: RaftAllNodesDown
        expr: >-
          (
            group by (job, namespace, cluster) (max_over_time(instance:raft:member[1d]))
            unless on (job, namespace, cluster) instance:raft:up
          )
          or on (job, namespace) (
            group by (job, namespace, cluster) (up{job=~"raft.*"} == 0)
            unless on (job, namespace, cluster) up == 1
          )
          or on () absent(instance:raft:up)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No node of {{ or $labels.cluster $labels.job "any cluster" }} responds'
          description: >-
            All nodes are down, unreachable from Prometheus, or missing from its targets. Run
            "raft status" to find out which. If the nodes are down, writes are unavailable: start
            them again with their data directories.

      - alert: RaftNoQuorum
        expr: >-
          2 * count by (job, namespace, cluster) (
            instance:raft:up unless on (job, namespace, instance) raft_role{role="learner"} == 1
          )
          <= max by (job, namespace, cluster) (
            instance:raft:up * on (job, namespace, instance) group_left ()
            max by (job, namespace, instance) (raft_voters)
          )
          unless cluster:raft:has_leader
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Too few voters of {{ or $labels.cluster $labels.job }} respond for a quorum"
          description: >-
            Writes are unavailable until a majority of the voters runs. "raft status" lists the
            unreachable nodes. Start them again with their data directories.

      - alert: RaftNoLeader
        expr: >-
          group by (job, namespace, cluster) (instance:raft:up)
          unless on (job, namespace, cluster) (
            instance:raft:up and on (job, namespace, instance) raft_is_leader == 1
          )
          unless cluster:raft:has_leader
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }} has no leader: writes are unavailable"
          description: >-
            A majority of the voters must be running and able to reach each other. "raft status"
            lists the unreachable nodes, and "raft doctor" looks for the cause. Only if a majority is
            permanently lost, see "raft help recover".

      - alert: RaftAlarm
        expr: raft_alarm == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.alarm }}"
          description: >-
            The node needs an operator. "raft status" shows the problem and how to fix it. Search
            docs/reference/troubleshooting.md for the name of the alarm.

      # The next two rules render the health verdict of the nodes: see docs/reference/metrics.md.
      # Each node knows only some faults, so the worst report counts.
      - alert: RaftNoFaultTolerance
        expr: >-
          group by (job, namespace, cluster) (
            instance:raft:up and on (job, namespace, instance) (
              raft_failures_tolerated == 0 and on (job, namespace, instance) raft_voters >= 3
            )
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One more failure stops writes in {{ or $labels.cluster $labels.job }}"
          description: >-
            Do not stop or restart a voter. "raft health" shows the cause and what to do.

      - alert: RaftDegraded
        expr: >-
          group by (job, namespace, cluster, code) (
            instance:raft:up * on (job, namespace, instance) group_right (cluster)
            raft_health_finding{severity!="info"}
          )
          and on (job, namespace, cluster) cluster:raft:has_leader
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }} is degraded: {{ $labels.code }}"
          description: >-
            "raft health" shows the cause and what to do. Search docs/reference/troubleshooting.md
            for the reason code.

      - alert: RaftNodeDown
        expr: >-
          up{job=~"raft.*"} == 0
          or (up == 0 and on (job, namespace, instance) max_over_time(instance:raft:up[1d]))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: >-
            The cluster accepts writes while a majority of the voters runs. The end of the node's
            log shows why it stopped. Start it again with the same data directory. If its disk is
            lost, see "raft help member replace".

      - alert: RaftPeerUnreachable
        expr: raft_peer_connected == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no connection to node {{ $labels.peer }}"
          description: >-
            Either that node is down, or the network between the two nodes is broken. "raft status"
            shows which. If the node is permanently lost, remove it: see "raft help member remove".

      - alert: RaftLeaderChanges
        expr: max by (job) (increase(raft_leader_changes_total[1h])) > 5
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.job }} changed more than 5 times within an hour"
          description: >-
            Writes pause during each election. "raft events" shows when and why the leader changed.
            The usual cause is an overloaded disk or machine: check the disk sync duration. On a
            slow network, set a longer --election-timeout, with the same value on every node.

      - alert: RaftFollowerBehind
        expr: raft_peer_lag_entries > 100000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} is {{ $value }} entries behind"
          description: >-
            The disk or the network of the node is too slow for the current write load. The node
            catches up automatically when the load drops, from a snapshot if necessary.

      - alert: RaftWitnessStandsIn
        expr: raft_witness_stands_in > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The witness of {{ $labels.job }} is active: one more failure stops writes"
          description: >-
            The witness is covering for a server that is unreachable or behind. Restore that server.
            "raft status" shows which server it is, and when the witness store will be full. After
            that, writes fail unless two servers are up.

      - alert: RaftBackupsFail
        expr: increase(raft_backup_failures_total[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write backups, or cannot read the backup destination"
          description: >-
            "raft events" shows the cause, and "raft backup ls" lists the existing backups. If a
            backup becomes overdue, the alarm backup_late is also raised. The alarm backup_key means
            that a key for encrypted backups is missing.

      # Only the leader counts, because a follower's state may be behind.
      - alert: RaftWorkUnfinished
        expr: >-
          group by (job, namespace, cluster) (
            instance:raft:up
            and on (job, namespace, instance) raft_is_leader == 1
            and on (job, namespace, instance) (
              raft_work_failed > 0 or raft_timer_delay_seconds > 300 or raft_effect_age_seconds > 900
            )
          )
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.cluster $labels.job }} has failed or late timers or effects"
          description: >-
            A handler has failed, a timer is 5 minutes late, or an effect has been pending for 15
            minutes. "raft work ls" shows the work and its errors. See
            docs/guides/timers-and-effects.md.

      - alert: RaftSqlWaiting
        expr: raft_sql_wait_seconds > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "SQL requests on {{ $labels.instance }} wait for {{ $value | humanizeDuration }}"
          description: >-
            A transaction holds the write lock, or slow queries occupy all reading processes.
            "raft sql ps" shows them, and "raft sql kill" ends one. If "raft health" reports a
            migration, let it finish.

      # A failed statement, such as a violated constraint, is the application's own concern.
      - alert: RaftSqlRequestsFail
        expr: >-
          increase(raft_sql_errors_total{code=~".*_TIMEOUT|SQLITE_.*|OVERLOADED|TOO_MANY_STREAMS"}[15m]) > 0
          or (
            raft_sql_errors_total{code=~".*_TIMEOUT|SQLITE_.*|OVERLOADED|TOO_MANY_STREAMS"} > 0
            unless raft_sql_errors_total offset 15m
          )
        labels: { severity: warning }
        annotations:
          summary: "SQL requests on {{ $labels.instance }} fail with {{ $labels.code }}"
          description: >-
            The events sql_timeout and sql_slow in the log of the node name the client and the
            statement. docs/guides/sqlite.md explains each code.

      - alert: RaftSlowDisk
        expr: >-
          histogram_quantile(0.99, rate(raft_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Disk syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: >-
            Every write waits for a disk sync. Move the data directory to a dedicated or faster
            disk. Until then, "raft drain" temporarily removes the vote of this node.

      - alert: RaftMemoryLow
        expr: raft_memory_used_bytes / raft_memory_limit_bytes > 0.7
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: >-
            Near the limit, the node rejects new keys and large requests, and typed state can end
            it. Raise the memory limit of every node, or reduce the data or the load.

      - alert: RaftLimitRefusals
        expr: increase(raft_limit_refusals_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects requests that exceed the limit {{ $labels.limit }}"
          description: >-
            The log of the node identifies the client. If its load is legitimate, raise the limit:
            see "raft help start".
