# Prometheus configuration for a Muster cluster. Replace c1, c2 and c3 with your controllers, and
# copy rules.yml next to this file. See docs/admin/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: [localhost:9093]

scrape_configs:
  # Every controller lists the same targets, and Prometheus scrapes each of them once.
  - job_name: muster-controller
    http_sd_configs:
      - url: http://c1:6820/sd/controllers
      - url: http://c2:6820/sd/controllers
      - url: http://c3:6820/sd/controllers

  - job_name: muster-node
    http_sd_configs:
      - url: http://c1:6820/sd/nodes
      - url: http://c2:6820/sd/nodes
      - url: http://c3:6820/sd/nodes

  # Any controller will do. This host must be in http_trusted_networks.
  - job_name: muster-budgets
    metrics_path: /metrics/budgets
    static_configs:
      - targets: [c1:6820]

  # Only dashboards that were written for Slurm need this job. They expect a single source, and any
  # controller will do. /metrics/jobs-users-accts needs this host in http_trusted_networks.
  - job_name: slurm
    static_configs:
      - targets: [c1:6820]
        labels: {__metrics_path__: /metrics/jobs}
      - targets: [c1:6820]
        labels: {__metrics_path__: /metrics/nodes}
      - targets: [c1:6820]
        labels: {__metrics_path__: /metrics/partitions}
      - targets: [c1:6820]
        labels: {__metrics_path__: /metrics/scheduler}
      - targets: [c1:6820]
        labels: {__metrics_path__: /metrics/jobs-users-accts}
    relabel_configs:
      - source_labels: [__metrics_path__]
        target_label: endpoint
