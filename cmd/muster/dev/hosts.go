package dev

import (
	"fmt"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const systemHosts = "/etc/hosts"

// writeHosts writes the hosts file that node processes see: the system's entries plus all node
// names, which multi-node programs use to reach each other.
func (c *Cluster) writeHosts() error {
	text, err := os.ReadFile(systemHosts)
	if err != nil && !os.IsNotExist(err) {
		return err
	}
	b := strings.Builder{}
	b.Write(text)
	b.WriteByte('\n')
	for _, n := range c.daemonsOfKind(kindNode) {
		fmt.Fprintf(&b, "127.0.0.1 %s\n", n.Name)
	}
	// Write in place, because running nodes have this inode bind-mounted.
	return os.WriteFile(c.path("hosts"), []byte(b.String()), 0o644)
}

// withHostsFile calls start on a thread in a new mount namespace where the cluster's hosts file
// replaces /etc/hosts. Child processes see the system's file instead if the namespace cannot be
// created (without root, or in some containers), or if it would not receive later mounts.
func (c *Cluster) withHostsFile(start func() error) error {
	if !rootIsShared() {
		return start()
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with this goroutine
		if unix.Unshare(unix.CLONE_NEWNS) == nil && unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "") == nil {
			// This fails if /etc/hosts does not exist; node names then do not resolve.
			_ = unix.Mount(c.path("hosts"), systemHosts, "", unix.MS_BIND, "")
		}
		done <- start()
	}()
	return <-done
}

// rootIsShared reports whether / has shared propagation, so that later mounts appear in namespaces
// created from this thread's (mount_namespaces(7)). This is the case under systemd.
func rootIsShared() bool {
	text, err := os.ReadFile("/proc/thread-self/mountinfo")
	if err != nil {
		return false
	}
	shared := false
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 6 && f[4] == "/" { // the last mount hides earlier ones
			shared = strings.HasPrefix(f[6], "shared:")
		}
	}
	return shared
}
