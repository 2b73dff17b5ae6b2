# Unit tests of rules.yml: promtool test rules rules_test.yml
rule_files:
  - rules.yml

evaluation_interval: 1m

tests:
  - name: MusterHardwareFault
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_node_condition{cluster="a",instance="c1",node="n1",check="xid",code="79",device="gpu3",serial="1652923000001",severity="broken",action="fail"}
        values: _ _ 1x10
      - series: muster_node_condition{cluster="a",instance="c1",node="n1",check="xid",code="31",device="gpu0",severity="application",action="record"}
        values: 1x12
    alert_rule_test:
      - alertname: MusterHardwareFault
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterHardwareFault
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, node: n1, check: xid, code: '79', device: gpu3, serial: '1652923000001', severity: critical}
            exp_annotations:
              summary: 'Node n1 has a fault: xid 79 on gpu3 (1652923000001).'
              description: 'Run `muster health n1` for the evidence and the state of the repair.'

  - name: MusterHardwareDegraded
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_node_condition{cluster="a",instance="c1",node="n1",check="thermal",code="",device="gpu1",severity="degraded",action="drain"}
        values: _ _ 1x10
      - series: muster_node_condition{cluster="a",instance="c1",node="n1",check="xid",code="63",device="gpu0",severity="info",action="record"}
        values: 1x12
    alert_rule_test:
      - alertname: MusterHardwareDegraded
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterHardwareDegraded
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, node: n1, check: thermal, device: gpu1, severity: warning}
            exp_annotations:
              summary: 'Node n1 is degraded: thermal on gpu1.'
              description: 'Run `muster health n1` for the evidence.'

  - name: MusterRepairExhausted
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_node_repair{cluster="a",instance="c1",node="n1",device="gpu0",phase="exhausted"}
        values: 1 1 stale
      - series: muster_node_repair{cluster="a",instance="c1",node="n1",phase="exhausted"}
        values: _ _ 1x10
    alert_rule_test:
      - alertname: MusterRepairExhausted
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterRepairExhausted
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, node: n1, severity: warning}
            exp_annotations:
              summary: 'Automatic repair of node n1 has failed.'
              description: 'The hardware stays out of service until an administrator acts. Run `muster health n1`.'

  - name: MusterJobsNotRecovered
    interval: 1m
    input_series:
      - series: muster_job_incidents_total{cluster="a",instance="c1",cause="hang",outcome="restarted_job"}
        values: 0 1x10
      - series: muster_job_incidents_total{cluster="a",instance="c1",cause="hang",outcome="failed"}
        values: 0 0 0 1x10
    alert_rule_test:
      - alertname: MusterJobsNotRecovered
        eval_time: 2m
        exp_alerts: []
      - alertname: MusterJobsNotRecovered
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: a, cause: hang, severity: warning}
            exp_annotations:
              summary: 'A job has failed after an interruption (hang).'
              description: 'Run `muster incidents --since now-1hours` for the job and the evidence.'

  - name: MusterBreakerOpen
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_health_breaker_open{cluster="a",instance="c1"}
        values: 0 0 1x10
    alert_rule_test:
      - alertname: MusterBreakerOpen
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterBreakerOpen
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: 'A check fails on so many nodes that Muster withholds its evictions and repairs.'
              description: 'Look for a common cause, such as a switch or a file server, with `muster health`.'

  - name: MusterNodeDown
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_node_unavailable{cluster="a",instance="c1",node="n1",state="unresponsive"}
        values: 1 stale
      - series: muster_node_unavailable{cluster="a",instance="c1",node="n1",state="down"}
        values: _ 1x10
      - series: muster_node_unavailable{cluster="a",instance="c1",node="n2",state="drained"}
        values: 1x10
    alert_rule_test:
      - alertname: MusterNodeDown
        eval_time: 0m
        exp_alerts: []
      - alertname: MusterNodeDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: {cluster: a, node: n1, severity: warning}
            exp_annotations:
              summary: 'Node n1 is down, unresponsive or misconfigured.'
              description: 'Run `scontrol show node n1` for the reason.'

  - name: MusterManyNodesUnavailable
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_nodes{cluster="a",instance="c1",state="idle"}
        values: 90x60
      - series: muster_nodes{cluster="a",instance="c1",state="down"}
        values: 5x9 11x20
    alert_rule_test:
      - alertname: MusterManyNodesUnavailable
        eval_time: 14m
        exp_alerts: []
      - alertname: MusterManyNodesUnavailable
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: 'More than 10% of the nodes have failed.'
              description: 'Run `sinfo -R` and `muster health`.'

  - name: MusterIdleGPUs
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x90
      - series: muster_gpus_allocated{cluster="a",instance="c1"}
        values: 16x90
      - series: muster_gpus_idle{cluster="a",instance="c1"}
        values: 4x9 5x80
    alert_rule_test:
      - alertname: MusterIdleGPUs
        eval_time: 69m
        exp_alerts: []
      - alertname: MusterIdleGPUs
        eval_time: 70m
        exp_alerts:
          - exp_labels: {cluster: a, severity: info}
            exp_annotations:
              summary: 'More than a quarter of the allocated GPUs have been idle for an hour.'
              description: 'Run `muster top` to find the jobs.'

  - name: MusterGPUsIdleForHours
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x20
      - series: muster_gpus_idle_for{cluster="a",instance="c1",at_least="1h"}
        values: 2x20
      - series: muster_gpus_idle_for{cluster="a",instance="c1",at_least="6h"}
        values: 0x9 2x10
    alert_rule_test:
      - alertname: MusterGPUsIdleForHours
        eval_time: 14m
        exp_alerts: []
      - alertname: MusterGPUsIdleForHours
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: a, severity: info}
            exp_annotations:
              summary: 'A job has left a GPU unused for six hours.'
              description: 'Run `muster top --idle` to find the jobs.'

  - name: MusterMetricsAbsent
    interval: 1m
    input_series:
      - series: muster_leading{cluster="a",instance="c1"}
        values: 1 1 stale
    alert_rule_test:
      - alertname: MusterMetricsAbsent
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterMetricsAbsent
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'Prometheus reaches no Muster controller.'
              description: 'Check that the controllers run, and that port 6820 is open.'

  - name: MusterControllerDown
    interval: 1m
    input_series:
      - series: up{cluster="a",instance="c1",job="muster-controller"}
        values: 1 1 0x10
    alert_rule_test:
      - alertname: MusterControllerDown
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterControllerDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, job: muster-controller, severity: warning}
            exp_annotations:
              summary: 'Controller c1 does not respond.'
              description: 'The cluster works as long as a majority of the controllers does. Run `scontrol ping`.'

  - name: MusterControllerDown for a pod that is no target, although the others are scraped twice
    interval: 1m
    input_series:
      - series: muster_raft_voters{namespace="a",instance="c1",job="pods"}
        values: 3x10
      - series: muster_raft_voters{namespace="a",instance="c1",job="other"}
        values: 3x10
      - series: muster_raft_voters{namespace="a",instance="c2",job="pods"}
        values: 3x10
      - series: muster_raft_voters{namespace="a",instance="c3",job="pods"}
        values: 3 3 stale
      - series: muster_raft_voters{namespace="b",instance="c4",job="pods"}
        values: 1x10
    alert_rule_test:
      - alertname: MusterControllerDown
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterControllerDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {namespace: a, severity: warning}
            exp_annotations:
              summary: 'A controller does not respond.'
              description: 'The cluster works as long as a majority of the controllers does. Run `scontrol ping`.'

  - name: MusterControllerDown although a controller without a vote reports
    interval: 1m
    input_series:
      - series: muster_raft_voters{cluster="a",instance="c1"}
        values: 1x10
      - series: muster_raft_members{cluster="a",instance="c1"}
        values: 2x10
      - series: muster_raft_voters{cluster="a",instance="c2"}
        values: 1 1 stale
      - series: muster_raft_members{cluster="a",instance="c2"}
        values: 2 2 stale
    alert_rule_test:
      - alertname: MusterControllerDown
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterControllerDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: 'A controller does not respond.'
              description: 'The cluster works as long as a majority of the controllers does. Run `scontrol ping`.'

  - name: MusterControllerDown fires once for a target that is down
    interval: 1m
    input_series:
      - series: muster_raft_voters{cluster="a",instance="c1"}
        values: 2x10
      - series: muster_raft_voters{cluster="a",instance="c2"}
        values: 2 2 stale
      - series: up{cluster="a",instance="c2",job="muster-controller"}
        values: 1 1 0x10
    alert_rule_test:
      - alertname: MusterControllerDown
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterControllerDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c2, job: muster-controller, severity: warning}
            exp_annotations:
              summary: 'Controller c2 does not respond.'
              description: 'The cluster works as long as a majority of the controllers does. Run `scontrol ping`.'

  - name: MusterMetricsAbsent for one of several clusters
    interval: 1m
    input_series:
      - series: muster_leading{cluster="a",instance="c1"}
        values: 1 1 stale
      - series: muster_leading{cluster="b",instance="c1"}
        values: 1x10
    alert_rule_test:
      - alertname: MusterMetricsAbsent
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterMetricsAbsent
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: 'Prometheus reaches no Muster controller of a.'
              description: 'Check that the controllers run, and that port 6820 is open.'

  - name: MusterNoLeader
    interval: 1m
    input_series:
      - series: muster_raft_has_leader{cluster="a",instance="c1"}
        values: 0x10
      - series: muster_raft_has_leader{cluster="a",instance="c2"}
        values: 1 1 1 0x10
    alert_rule_test:
      - alertname: MusterNoLeader
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterNoLeader
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: 'The cluster has no leader.'
              description: 'Jobs keep running, but none can be submitted or started. Bring back a majority of the controllers.'

  - name: MusterFrequentElections
    interval: 1m
    input_series:
      - series: muster_raft_term{cluster="a",instance="c1"}
        values: 1 2 3 4 5 5
    alert_rule_test:
      - alertname: MusterFrequentElections
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterFrequentElections
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: 'The controllers keep electing a new leader.'
              description: 'Check their CPU load, their disks and the network between them.'

  - name: MusterControllerLagging
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0 0 60+60x10
    alert_rule_test:
      - alertname: MusterControllerLagging
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterControllerLagging
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: warning}
            exp_annotations:
              summary: 'Controller c1 has lost contact with the leader.'
              description: 'Check its log and its network.'

  - name: MusterControllerStalled
    interval: 1m
    input_series:
      - series: muster_controller_state{cluster="a",instance="c1",state="disk-stalled"}
        values: _ 1 1
      - series: muster_controller_state{cluster="a",instance="c2",state="leading"}
        values: 1 1 1
    alert_rule_test:
      - alertname: MusterControllerStalled
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterControllerStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, state: disk-stalled, severity: critical}
            exp_annotations:
              summary: 'Controller c1 makes no progress: disk-stalled.'
              description: 'Run `muster doctor` for the remedy.'

  - name: MusterNoGateway
    interval: 1m
    input_series:
      - series: muster_gateway_missing{cluster="a",instance="c1"}
        values: 0 1 1
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0 0 0
    alert_rule_test:
      - alertname: MusterNoGateway
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterNoGateway
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: 'No gateway is connected, so services get no requests.'
              description: 'Start muster-gateway, or check that it can reach the controllers.'

  - name: MusterStateDiverged
    interval: 1m
    input_series:
      - series: muster_held{cluster="a",instance="c1"}
        values: 0 0 1
    alert_rule_test:
      - alertname: MusterStateDiverged
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterStateDiverged
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: critical}
            exp_annotations:
              summary: 'Controller c1 rejects writes because the states of the controllers differ.'
              description: 'Read its log.'

  - name: MusterSlowCommits
    interval: 1m
    input_series:
      - series: muster_raft_commit_seconds_sum{cluster="a",instance="c1"}
        values: 0+30x30
      - series: muster_raft_commit_seconds_count{cluster="a",instance="c1"}
        values: 0+100x30
    alert_rule_test:
      - alertname: MusterSlowCommits
        eval_time: 10m
        exp_alerts: []
      - alertname: MusterSlowCommits
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: warning}
            exp_annotations:
              summary: 'Raft commits on c1 take more than 250 ms.'
              description: 'Check the disks of the controllers and the network between them.'

  - name: MusterSlowScheduler
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_scheduler_last_cycle_seconds{cluster="a",instance="c1"}
        values: 1 1 20x30
    alert_rule_test:
      - alertname: MusterSlowScheduler
        eval_time: 16m
        exp_alerts: []
      - alertname: MusterSlowScheduler
        eval_time: 17m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: 'Scheduling cycles take more than 10 seconds.'
              description: 'Jobs start late. Check the CPU load of the leader and the length of the queue.'

  - name: MusterClockOffset
    interval: 1m
    input_series:
      - series: muster_clock_offset_seconds{cluster="a",instance="c1",controller="c2"}
        values: 0 0 -3x10
    alert_rule_test:
      - alertname: MusterClockOffset
        eval_time: 6m
        exp_alerts: []
      - alertname: MusterClockOffset
        eval_time: 7m
        exp_alerts:
          - exp_labels: {cluster: a, controller: c2, severity: warning}
            exp_annotations:
              summary: 'The clock of controller c2 differs from the time of the cluster by more than 2 seconds.'
              description: 'Check its time synchronization, and run `muster doctor`. A single controller may be waiting for `muster controllers confirm-time`.'

  - name: MusterPanic
    interval: 1m
    input_series:
      - series: muster_panics_total{cluster="a",instance="c1"}
        values: 0 0 1
    alert_rule_test:
      - alertname: MusterPanic
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterPanic
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: warning}
            exp_annotations:
              summary: 'Controller c1 recovered from an internal error.'
              description: 'Please report the stack trace that follows "recovered from a panic" in its log.'

  - name: MusterSnapshotFailed
    interval: 1m
    input_series:
      - series: muster_snapshot_failures_total{cluster="a",instance="c1"}
        values: 0 0 1
    alert_rule_test:
      - alertname: MusterSnapshotFailed
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterSnapshotFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: warning}
            exp_annotations:
              summary: 'Controller c1 failed to write a Raft snapshot.'
              description: 'Its Raft log grows until a snapshot succeeds. Check its disk.'

  - name: MusterDamagedFile
    interval: 1m
    input_series:
      - series: muster_damaged_files_total{cluster="a",instance="c1",file="blobs-1"}
        values: _ _ 1
    alert_rule_test:
      - alertname: MusterDamagedFile
        eval_time: 1m
        exp_alerts: []
      - alertname: MusterDamagedFile
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, file: blobs-1, severity: warning}
            exp_annotations:
              summary: 'Controller c1 found blobs-1 damaged.'
              description: 'It fetches the data from another controller. Check its disk.'

  - name: MusterLedgerIncomplete
    interval: 1m
    input_series:
      - series: muster_ledger_missing{cluster="a",instance="c1"}
        values: 0 5x40
    alert_rule_test:
      - alertname: MusterLedgerIncomplete
        eval_time: 30m
        exp_alerts: []
      - alertname: MusterLedgerIncomplete
        eval_time: 31m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: warning}
            exp_annotations:
              summary: 'The job history of controller c1 is incomplete.'
              description: 'See "Repair a damaged ledger" in docs/admin/controller-repair.md.'

  - name: A fault fires once, and resolves although a cut-off controller still reports it
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x60
      - series: muster_node_condition{cluster="a",instance="c1",node="n1",check="xid",code="79",device="gpu3",severity="broken",action="fail"}
        values: 1 1 1 stale
      - series: muster_state_age_seconds{cluster="a",instance="c2"}
        values: 0 0 60+60x10
      - series: muster_node_condition{cluster="a",instance="c2",node="n1",check="xid",code="79",device="gpu3",severity="broken",action="fail"}
        values: 1x10
    alert_rule_test:
      - alertname: MusterHardwareFault
        eval_time: 1m
        exp_alerts:
          - exp_labels: {cluster: a, node: n1, check: xid, code: '79', device: gpu3, severity: critical}
            exp_annotations:
              summary: 'Node n1 has a fault: xid 79 on gpu3.'
              description: 'Run `muster health n1` for the evidence and the state of the repair.'
      - alertname: MusterHardwareFault
        eval_time: 3m
        exp_alerts: []

  - name: MusterCredentialExpiring
    interval: 1m
    input_series:
      - series: muster_credentials_expiring{cluster="a",instance="c1",kind="join-token"}
        values: 1x10
      - series: muster_credentials_expiring{cluster="a",instance="c2",kind="join-token"}
        values: 1x10
      - series: muster_credentials_expiring{cluster="a",instance="c1",kind="ca-certificate"}
        values: 0x10
    alert_rule_test:
      - alertname: MusterCredentialExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: a, kind: join-token, severity: warning}
            exp_annotations:
              summary: 'A join-token expires soon or has expired.'
              description: 'Run `muster doctor` as root on a controller for the date and the remedy.'

  - name: MusterBackupOverdue
    interval: 1m
    input_series:
      - series: muster_state_age_seconds{cluster="a",instance="c1"}
        values: 0x30
      - series: muster_backup_age_seconds{cluster="a",instance="c1"}
        values: 259000+60x14 0+60x15
      # A controller that has lost contact does not learn of the new backup.
      - series: muster_state_age_seconds{cluster="a",instance="c2"}
        values: 600x30
      - series: muster_backup_age_seconds{cluster="a",instance="c2"}
        values: 259000+60x30
    alert_rule_test:
      - alertname: MusterBackupOverdue
        eval_time: 3m
        exp_alerts: []
      - alertname: MusterBackupOverdue
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: 'The cluster has not been backed up for more than 3 days.'
              description: 'Run `muster backup` as root on a controller, and check the job that takes the nightly backup.'
      - alertname: MusterBackupOverdue
        eval_time: 25m
        exp_alerts: []

  - name: MusterDiskSpaceLow
    interval: 1m
    input_series:
      - series: muster_data_free_bytes{cluster="a",instance="c1"}
        values: 4000000000x10
      - series: muster_data_size_bytes{cluster="a",instance="c1"}
        values: 100000000000x10
      - series: muster_data_free_bytes{cluster="a",instance="small"}
        values: 4000000000x10
      - series: muster_data_size_bytes{cluster="a",instance="small"}
        values: 6000000000x10
      - series: muster_data_free_bytes{cluster="a",instance="c3"}
        values: 6000000000x10
      - series: muster_data_size_bytes{cluster="a",instance="c3"}
        values: 100000000000x10
    alert_rule_test:
      - alertname: MusterDiskSpaceLow
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: warning}
            exp_annotations:
              summary: 'Controller c1 has less than 5 GB of free disk space.'
              description: 'Free space on the file system of its data directory, or enlarge it.'

  - name: MusterDiskAlmostFull
    interval: 1m
    input_series:
      - series: muster_data_free_bytes{cluster="a",instance="c1"}
        values: 1000000000x10
      - series: muster_data_size_bytes{cluster="a",instance="c1"}
        values: 100000000000x10
      - series: muster_data_free_bytes{cluster="a",instance="small"}
        values: 1000000000x10
      - series: muster_data_size_bytes{cluster="a",instance="small"}
        values: 1500000000x10
      - series: muster_data_free_bytes{cluster="a",instance="c3"}
        values: 2000000000x10
      - series: muster_data_size_bytes{cluster="a",instance="c3"}
        values: 100000000000x10
    alert_rule_test:
      - alertname: MusterDiskAlmostFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: a, instance: c1, severity: critical}
            exp_annotations:
              summary: 'The disk of controller c1 is almost full.'
              description: 'As the leader it refuses new jobs, and on a full disk it runs on a limited reserve. Free space now.'
