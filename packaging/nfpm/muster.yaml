name: muster
description: |-
  Slurm-compatible workload manager
  Muster schedules batch and interactive jobs on CPU and GPU clusters.
  This package has all that a controller, a compute node or a login host needs.
  It starts nothing until the host is given a role.
scripts:
  postinstall: scripts/postinstall
  preremove: scripts/preremove
  postremove: scripts/postremove
overrides:
  deb:
    depends:
      - libc6 (>= ${GLIBC})
      - systemd | systemd-sysusers
    recommends: [squashfs-tools, lua5.4 | lua5.3]
    suggests: [libpmix2, rclone]
    conflicts: [muster-core, muster-client, slurm-client, slurm-smd-client, slurm-wlm-torque]
  rpm:
    depends:
      - glibc >= ${GLIBC}
      - systemd
    recommends: [squashfs-tools, lua]
    suggests: [pmix, rclone]
    conflicts: [muster-core, muster-client, slurm, slurm-contribs]
