name: muster-core
description: |-
  Slurm-compatible workload manager - for installation beside Slurm
  Muster schedules batch and interactive jobs on CPU and GPU clusters.
  This package is like the package muster, but has the Slurm commands and enroot
  only in /usr/lib/muster/bin. Add muster-client once Slurm has been retired.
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
  rpm:
    depends:
      - glibc >= ${GLIBC}
      - systemd
    recommends: [squashfs-tools, lua]
    suggests: [pmix, rclone]
