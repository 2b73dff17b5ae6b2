# Alerting rules for Muster. Test changes with: promtool test rules rules_test.yml
#
# Every controller reports the whole cluster. Rules about the cluster take the maximum over the
# controllers that are up to date, so that an alert fires once and does not change in a failover.
groups:
  - name: muster-hardware
    rules:
      - alert: MusterHardwareFault
        expr: |
          max by (cluster, node, check, code, device, serial) (muster_node_condition{severity="broken"} and on (cluster, instance) muster_state_age_seconds < 30)
        labels:
          severity: critical
        annotations:
          summary: 'Node {{ $labels.node }} has a fault: {{ $labels.check }}{{ with $labels.code }} {{ . }}{{ end }}{{ with $labels.device }} on {{ . }}{{ end }}{{ with $labels.serial }} ({{ . }}){{ end }}.'
          description: 'Run `muster health {{ $labels.node }}` for the evidence and the state of the repair.'

      - alert: MusterHardwareDegraded
        expr: |
          max by (cluster, node, check, code, device, serial) (muster_node_condition{severity="degraded"} and on (cluster, instance) muster_state_age_seconds < 30)
          or
          max by (cluster, node, check, code, device, serial) (muster_node_condition{severity!="broken", action!="record"} and on (cluster, instance) muster_state_age_seconds < 30)
          unless on (check, code) muster_node_condition{check="nvlink-fabric", code="3"}
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.node }} is degraded: {{ $labels.check }}{{ with $labels.code }} {{ . }}{{ end }}{{ with $labels.device }} on {{ . }}{{ end }}{{ with $labels.serial }} ({{ . }}){{ end }}.'
          description: 'Run `muster health {{ $labels.node }}` for the evidence.'

      - alert: MusterRepairExhausted
        expr: |
          max by (cluster, node) (muster_node_repair{device="", phase="exhausted"} and on (cluster, instance) muster_state_age_seconds < 30)
        labels:
          severity: warning
        annotations:
          summary: 'Automatic repair of node {{ $labels.node }} has failed.'
          description: 'The hardware stays out of service until an administrator acts. Run `muster health {{ $labels.node }}`.'

      - alert: MusterJobsNotRecovered
        expr: |
          max by (cluster, cause) (increase(muster_job_incidents_total{outcome="failed"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'A job has failed after an interruption ({{ $labels.cause }}).'
          description: 'Run `muster incidents --since now-1hours` for the job and the evidence.'

      - alert: MusterBreakerOpen
        expr: |
          max by (cluster) (muster_health_breaker_open and on (cluster, instance) muster_state_age_seconds < 30) == 1
        labels:
          severity: critical
        annotations:
          summary: 'A check fails on so many nodes that Muster withholds its evictions and repairs.'
          description: 'Look for a common cause, such as a switch or a file server, with `muster health`.'

      - alert: MusterNodeDown
        expr: |
          max by (cluster, node) (muster_node_unavailable{state=~"down|unresponsive|invalid"} and on (cluster, instance) muster_state_age_seconds < 30)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.node }} is down, unresponsive or misconfigured.'
          description: 'Run `scontrol show node {{ $labels.node }}` for the reason.'

      - alert: MusterManyNodesUnavailable
        expr: |
          sum by (cluster) (max by (cluster, state) (muster_nodes{state=~"down|unresponsive|invalid|unhealthy"} and on (cluster, instance) muster_state_age_seconds < 30))
          > 0.1 *
          sum by (cluster) (max by (cluster, state) (muster_nodes{state!="future"} and on (cluster, instance) muster_state_age_seconds < 30))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'More than 10% of the nodes have failed.'
          description: 'Run `sinfo -R` and `muster health`.'

      - alert: MusterIdleGPUs
        expr: |
          max by (cluster) (muster_gpus_idle and on (cluster, instance) muster_state_age_seconds < 30)
          > 0.25 *
          max by (cluster) (muster_gpus_allocated and on (cluster, instance) muster_state_age_seconds < 30)
        for: 1h
        labels:
          severity: info
        annotations:
          summary: 'More than a quarter of the allocated GPUs have been idle for an hour.'
          description: 'Run `muster top` to find the jobs.'

      - alert: MusterGPUsIdleForHours
        expr: max by (cluster) (muster_gpus_idle_for{at_least="6h"} and on (cluster, instance) muster_state_age_seconds < 30) > 0
        for: 5m
        labels:
          severity: info
        annotations:
          summary: 'A job has left a GPU unused for six hours.'
          description: 'Run `muster top --idle` to find the jobs.'

  - name: muster-controllers
    rules:
      - alert: MusterMetricsAbsent
        # The second part finds one of several clusters, whose targets may have vanished too.
        expr: |
          absent(muster_leading)
          or
          (max by (cluster) (max_over_time(muster_leading{cluster!=""}[1d])) unless on (cluster) muster_leading) and on () muster_leading
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus reaches no Muster controller{{ with $labels.cluster }} of {{ . }}{{ end }}.'
          description: 'Check that the controllers run, and that port 6820 is open.'

      - alert: MusterControllerDown
        # A pod without an address is no target, so it has no series up, and a site may name the job otherwise.
        # The second part therefore counts the controllers that report. Release 0.1.0 has only muster_raft_voters.
        expr: |
          up{job="muster-controller"} == 0
          or
          count by (cluster, namespace) (count by (cluster, namespace, instance) (muster_raft_voters))
          < max by (cluster, namespace) (muster_raft_members or muster_raft_voters)
          unless on (cluster, namespace) up{job="muster-controller"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.instance }}Controller {{ . }}{{ else }}A controller{{ end }} does not respond.'
          description: 'The cluster works as long as a majority of the controllers does. Run `scontrol ping`.'

      - alert: MusterNoLeader
        expr: max by (cluster) (muster_raft_has_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: 'The cluster has no leader.'
          description: 'Jobs keep running, but none can be submitted or started. Bring back a majority of the controllers.'

      - alert: MusterFrequentElections
        expr: max by (cluster) (changes(muster_raft_term[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: 'The controllers keep electing a new leader.'
          description: 'Check their CPU load, their disks and the network between them.'

      - alert: MusterControllerLagging
        expr: muster_state_age_seconds > 30
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Controller {{ $labels.instance }} has lost contact with the leader.'
          description: 'Check its log and its network.'

      - alert: MusterControllerStalled
        expr: muster_controller_state{state=~"disk-stalled|large-packets-lost|stalled|cannot-commit"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Controller {{ $labels.instance }} makes no progress: {{ $labels.state }}.'
          description: 'Run `muster doctor` for the remedy.'

      - alert: MusterNoGateway
        expr: max by (cluster) (muster_gateway_missing and on (cluster, instance) muster_state_age_seconds < 30) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'No gateway is connected, so services get no requests.'
          description: 'Start muster-gateway, or check that it can reach the controllers.'

      - alert: MusterStateDiverged
        expr: muster_held == 1
        labels:
          severity: critical
        annotations:
          summary: 'Controller {{ $labels.instance }} rejects writes because the states of the controllers differ.'
          description: 'Read its log.'

      - alert: MusterSlowCommits
        expr: |
          rate(muster_raft_commit_seconds_sum[5m]) / rate(muster_raft_commit_seconds_count[5m]) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Raft commits on {{ $labels.instance }} take more than 250 ms.'
          description: 'Check the disks of the controllers and the network between them.'

      - alert: MusterSlowScheduler
        expr: |
          max by (cluster) (muster_scheduler_last_cycle_seconds and on (cluster, instance) muster_state_age_seconds < 30) > 10
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Scheduling cycles take more than 10 seconds.'
          description: 'Jobs start late. Check the CPU load of the leader and the length of the queue.'

      - alert: MusterClockOffset
        expr: min by (cluster, controller) (abs(muster_clock_offset_seconds)) > 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The clock of controller {{ $labels.controller }} differs from the time of the cluster by more than 2 seconds.'
          description: 'Check its time synchronization, and run `muster doctor`. A single controller may be waiting for `muster controllers confirm-time`.'

      - alert: MusterCredentialExpiring
        expr: max by (cluster, kind) (muster_credentials_expiring) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A {{ $labels.kind }} expires soon or has expired.'
          description: 'Run `muster doctor` as root on a controller for the date and the remedy.'

      - alert: MusterBackupOverdue
        # muster doctor has the same rule.
        expr: |
          max by (cluster) (muster_backup_age_seconds and on (cluster, instance) muster_state_age_seconds < 30) > 3 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The cluster has not been backed up for more than 3 days.'
          description: 'Run `muster backup` as root on a controller, and check the job that takes the nightly backup.'

      - alert: MusterDiskSpaceLow
        expr: muster_data_free_bytes < 5 * 2^30 and muster_data_free_bytes < muster_data_size_bytes / 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Controller {{ $labels.instance }} has less than 5 GB of free disk space.'
          description: 'Free space on the file system of its data directory, or enlarge it.'

      - alert: MusterDiskAlmostFull
        expr: muster_data_free_bytes < 2^30 and muster_data_free_bytes < muster_data_size_bytes / 4
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'The disk of controller {{ $labels.instance }} is almost full.'
          description: 'As the leader it refuses new jobs, and on a full disk it runs on a limited reserve. Free space now.'

      - alert: MusterPanic
        expr: increase(muster_panics_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Controller {{ $labels.instance }} recovered from an internal error.'
          description: 'Please report the stack trace that follows "recovered from a panic" in its log.'

      - alert: MusterSnapshotFailed
        expr: increase(muster_snapshot_failures_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Controller {{ $labels.instance }} failed to write a Raft snapshot.'
          description: 'Its Raft log grows until a snapshot succeeds. Check its disk.'

      - alert: MusterDamagedFile
        expr: muster_damaged_files_total > 0
        labels:
          severity: warning
        annotations:
          summary: 'Controller {{ $labels.instance }} found {{ $labels.file }} damaged.'
          description: 'It fetches the data from another controller. Check its disk.'

      - alert: MusterLedgerIncomplete
        expr: muster_ledger_missing > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'The job history of controller {{ $labels.instance }} is incomplete.'
          description: 'See "Repair a damaged ledger" in docs/admin/controller-repair.md.'
