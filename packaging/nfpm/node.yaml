name: muster-node
description: |-
  Slurm-compatible workload manager - compute node
  Muster schedules batch and interactive jobs on CPU and GPU clusters.
  This package contains the node daemon's service and the programs that
  supervise jobs and monitor NVIDIA GPUs.
scripts:
  postinstall: scripts/postinstall
  preremove: scripts/preremove
  postremove: scripts/postremove
overrides:
  deb:
    depends:
      - muster-common (= ${VERSION}-${RELEASE})
      - libc6 (>= ${GLIBC})
    recommends: [squashfs-tools]
    suggests: [libpmix2, rclone]
  rpm:
    depends:
      - muster-common = ${VERSION}-${RELEASE}
      - glibc >= ${GLIBC}
    recommends: [squashfs-tools]
    suggests: [pmix, rclone]
