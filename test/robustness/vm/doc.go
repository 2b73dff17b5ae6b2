// Package vm runs node daemon tests in a QEMU virtual machine that has only cgroup v2, as most
// current hosts do. Its tests need the build tag "full".
package vm
