# Rules for Prometheus, each with what to do. They take the nodes for the targets of the job "raft",
# as docs/METRICS.md has them; clusters are told apart by a job each, whose name begins so.
#
#   rule_files: [raft_alerts.yml]

groups:
  - name: raft
    rules:
      - alert: RaftNoLeader
        expr: sum by (job) (raft_is_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ $labels.job }} leads: nobody can write"
          description: >-
            A majority of the voters has to run and to reach each other. "raft status" says who is
            missing, "raft doctor" what keeps them. Where a majority is lost for good:
            "raft help recover".

      - alert: RaftAlarm
        expr: raft_alarm == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.alarm }}"
          description: >-
            "raft status" says what is wrong and the way out.

      - alert: RaftNodeDown
        expr: up{job=~"raft.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: >-
            The cluster goes on as long as a majority of the voters runs. Start the node again with
            the same data directory; the end of its log says why it stopped. Where its disk is lost:
            "raft help member replace".

      - alert: RaftPeerUnreachable
        expr: raft_peer_connected == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no connection to node {{ $labels.peer }}"
          description: >-
            Either that node does not run, or the network between the two is broken: "raft status"
            tells one from the other. One that is gone for good is to be removed: "raft help member
            remove".

      - alert: RaftLeaderChanges
        expr: max by (job) (increase(raft_leader_changes_total[1h])) > 5
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.job }} has changed again and again within an hour"
          description: >-
            "raft events" says when and why. Most often a disk or a machine is too busy: look at
            the time of a sync. On a slow network a longer --election-timeout helps, the same on
            every node.

      - alert: RaftFollowerBehind
        expr: raft_peer_lag_entries > 100000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} is {{ $value }} entries behind"
          description: >-
            Its disk or its network takes less than the leader sends. It catches up by itself once
            there is less to write, if need be from a snapshot.

      - alert: RaftWitnessStandsIn
        expr: raft_witness_stands_in > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The witness of {{ $labels.job }} stands in: one more failure stops writes"
          description: >-
            Bring back the server that is away. "raft status" says which, and when the witness will
            be full: from then on there is one copy.

      - alert: RaftBackupsFail
        expr: increase(raft_backup_failures_total[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write backups, or read their place"
          description: >-
            "raft events" says why, and "raft backup ls" what the place has. Once one is late, the
            alarm backup_late is raised as well.

      - alert: RaftSlowDisk
        expr: >-
          histogram_quantile(0.99, rate(raft_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "At {{ $labels.instance }} a sync takes {{ $value | humanizeDuration }}"
          description: >-
            Every write waits for it. Give the data directory a disk of its own, or a faster one;
            until then "raft drain" takes the vote of this node away.

      - alert: RaftLimitRefusals
        expr: increase(raft_limit_refusals_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses what meets the limit {{ $labels.limit }}"
          description: >-
            The log of the node names the client. Where it is right to ask for so much, raise the
            limit: "raft help start".
