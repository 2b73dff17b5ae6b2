# The documentation site. make docs copies its sources to DOCS_SOURCE in the layout of the repository, so that the same
# relative links work on the site and in a Git browser.
site_name: Muster
docs_dir: !ENV DOCS_SOURCE
use_directory_urls: false

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

not_in_nav: |
  /examples/*/
  /test/

theme:
  name: material
  font: false
  logo: ctld/http/web/ui/src/logo.svg
  favicon: ctld/http/web/ui/src/logo.svg
  features: [navigation.tabs, navigation.sections, navigation.footer, search.highlight, content.code.copy]

# These make lists, anchors and charts behave as on GitHub.
markdown_extensions:
  - mdx_truly_sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Home:
      - README.md
      - Start here: docs/README.md
      - Changelog: CHANGELOG.md
      - Security policy: SECURITY.md
  - Users:
      - Run jobs:
          - Your first job: docs/user/README.md
          - GPUs: docs/user/gpus.md
          - Arrays and dependencies: docs/user/arrays.md
          - Interactive use: docs/user/interactive.md
          - Notebooks and editors: docs/user/notebooks.md
          - Work from your laptop: docs/user/laptop.md
          - Code snapshots: docs/user/snapshots.md
          - Containers: docs/user/containers.md
          - Storage: docs/user/storage.md
          - Signals: docs/user/signals.md
      - Train and serve:
          - Multi-node training: docs/user/multi-node-training.md
          - Fault-tolerant training: docs/user/fault-tolerant-training.md
          - More recovery options: docs/user/recovery-options.md
          - Elastic training: docs/user/elastic.md
          - A trainer and its server: docs/user/trainer-and-server.md
          - Services: docs/user/services.md
      - Follow jobs:
          - Pending jobs: docs/user/pending-jobs.md
          - Failed and finished jobs: docs/user/failed-jobs.md
          - Notifications: docs/user/notifications.md
          - Web interface: docs/user/web.md
      - Integrate:
          - REST API: docs/user/rest-api.md
          - Third-party tools: docs/user/tools.md
          - Examples: examples/README.md
  - Administrators:
      - Try it:
          - Quick start: docs/admin/quick-start.md
      - Install:
          - A lab: docs/admin/lab.md
          - Planning: docs/admin/planning.md
          - Packages: docs/admin/packages.md
          - Installation: docs/admin/installation.md
          - Ansible and Git: docs/admin/ansible.md
          - Secrets, join tokens and certificates: docs/admin/secrets.md
          - Kubernetes: docs/admin/kubernetes.md
          - Migrating from Slurm: docs/admin/migrating.md
          - File systems, users and prologs: docs/admin/site.md
      - Secure:
          - Security: docs/admin/security.md
          - SSH access to nodes: docs/admin/ssh.md
      - Share the cluster:
          - Partitions and reservations: docs/admin/partitions.md
          - Accounts and limits: docs/admin/accounts.md
          - Queue order and fair share: docs/admin/queue-order.md
          - Budgets: docs/admin/budgets.md
          - Team quotas: docs/admin/quotas.md
          - Job submit policy: docs/admin/job-submit-policy.md
          - Simulator: docs/admin/simulator.md
      - Change the cluster:
          - Configuration: docs/admin/configuration.md
          - Nodes: docs/admin/nodes.md
          - Drivers and kernels: docs/admin/rolling-updates.md
          - Controllers: docs/admin/controllers.md
          - Upgrading: docs/admin/upgrading.md
      - Watch it:
          - Monitoring: docs/admin/monitoring.md
          - Reports: docs/admin/reports.md
      - Prepare for faults:
          - Backup and restore: docs/admin/backup.md
          - Node health: docs/admin/health.md
          - Accelerators: docs/admin/accelerators.md
          - Node tests and probation: docs/admin/node-tests.md
          - Job recovery: docs/admin/recovery.md
          - NVLink domains: docs/admin/nvlink-domains.md
      - Repair:
          - Troubleshooting: docs/admin/troubleshooting.md
          - Repairing controllers: docs/admin/controller-repair.md
          - Replacing a compromised key: docs/admin/compromised-keys.md
      - Add features:
          - Containers: docs/admin/containers.md
          - Web interface, REST API and remote hosts: docs/admin/web.md
          - Gateway: docs/admin/gateway.md
          - Power saving and cloud nodes: docs/admin/power.md
  - Reference:
      - General:
          - Glossary: docs/glossary.md
          - Performance: docs/performance.md
          - Known limitations: docs/limitations.md
          - cluster.toml: docs/reference/cluster-toml.md
          - Slurm compatibility: docs/reference/slurm-compatibility.md
          - Slurm's REST API: docs/reference/slurm-rest-api.md
          - Limits: docs/reference/limits.md
      - Jobs:
          - Interruptions: docs/reference/interruptions.md
          - Recovery options and incidents: docs/reference/recovery.md
          - GPU allocation and usage: docs/reference/gpu-usage.md
          - Container details: docs/reference/containers.md
          - Scheduling rules: docs/reference/scheduling.md
      - Cluster:
          - Hosts: docs/reference/hosts.md
          - Health checks: docs/reference/health-checks.md
          - Health policy and repair: docs/reference/health.md
          - GPU monitors: docs/reference/gpu-monitor.md
          - Metrics: docs/reference/metrics.md
          - Events and alerts: docs/reference/events.md
          - Report and export fields: docs/reference/reports.md
          - Security defenses: docs/reference/security.md
  - Contributors:
      - Start:
          - Architecture: docs/internals/architecture.md
          - Contributing: CONTRIBUTING.md
          - Checklists: docs/internals/checklists.md
          - Testing: docs/internals/testing.md
          - Formats and releases: docs/internals/releases.md
          - Dependencies: docs/internals/dependencies.md
      - Components:
          - Controllers: docs/internals/controllers.md
          - Scheduler: docs/internals/scheduler.md
          - Nodes: docs/internals/nodes.md
          - Steps: docs/internals/steps.md
          - Containers: docs/internals/containers.md
          - Recovery in place: docs/internals/recovery.md
          - Accounting: docs/internals/accounting.md
          - Web UI, REST API and gateway: docs/internals/web.md
      - Design notes:
          - State machine: state/DESIGN.md
          - Raft store: ctld/store/DESIGN.md
          - Scheduler code: sched/DESIGN.md
