# The settings of all packages. package.sh appends one of the other files in this directory, and runs
# nfpm in a directory that has the package's files in root/ and its scripts in scripts/.
arch: ${ARCH}
version: ${VERSION}
release: ${RELEASE}
section: admin
priority: optional
maintainer: ${MAINTAINER}
license: Apache-2.0
umask: 0o022
rpm:
  buildhost: localhost
contents:
  - src: root
    dst: /
    type: tree
