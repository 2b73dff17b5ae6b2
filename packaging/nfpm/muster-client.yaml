name: muster-client
description: |-
  Slurm-compatible workload manager - user commands
  Muster schedules batch and interactive jobs on CPU and GPU clusters.
  This package puts sbatch, srun and the other Slurm commands of muster-core in
  /usr/bin, with their manual pages and shell completions. It also adds
  Muster's enroot command to the default PATH.
scripts:
  postinstall: scripts/postinstall
  preremove: scripts/preremove
overrides:
  deb:
    depends:
      - muster-core (= ${VERSION}-${RELEASE})
    conflicts: [slurm-client, slurm-smd-client, slurm-wlm-torque]
  rpm:
    depends:
      - muster-core = ${VERSION}-${RELEASE}
    conflicts: [slurm, slurm-contribs]
