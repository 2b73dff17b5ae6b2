// Package vm runs node daemon tests in a QEMU virtual machine that has only cgroup v2, as most
// current hosts do. It also tests the packages there, with NFS and SSH, and the arm64 build.
// Its tests need the build tag "full".
package vm
