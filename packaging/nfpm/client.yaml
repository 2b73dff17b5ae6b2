name: muster-client
description: |-
  Slurm-compatible workload manager - user commands
  Muster schedules batch and interactive jobs on CPU and GPU clusters.
  This package puts sbatch, srun, squeue and the other Slurm commands in
  /usr/bin, with their manual pages and shell completions. It also adds
  Muster's enroot command to the default PATH.
scripts:
  postinstall: scripts/link-enroot
  preremove: scripts/unlink-enroot
overrides:
  deb:
    depends:
      - muster-common (= ${VERSION}-${RELEASE})
    recommends: [squashfs-tools]
    conflicts: [slurm-client, slurm-smd-client, slurm-wlm-torque]
  rpm:
    depends:
      - muster-common = ${VERSION}-${RELEASE}
    recommends: [squashfs-tools]
    conflicts: [slurm, slurm-contribs]
