// Package containers tests containers from end to end: real commands and daemons, an in-process registry,
// and images built from the host's programs. As root, most tests run both as root and as an ordinary user.
// They are skipped if the kernel denies user namespaces.
package containers
