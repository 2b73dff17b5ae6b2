name: muster-client
description: |-
  Slurm-compatible workload manager - user commands
  Muster schedules batch and interactive jobs on CPU and GPU clusters.
  This package puts sbatch, srun, squeue and the other Slurm commands in
  /usr/bin, with their manual pages and shell completions.
overrides:
  deb:
    depends:
      - muster-common (= ${VERSION}-${RELEASE})
    conflicts: [slurm-client, slurm-smd-client, slurm-wlm-torque]
  rpm:
    depends:
      - muster-common = ${VERSION}-${RELEASE}
    conflicts: [slurm, slurm-contribs]
