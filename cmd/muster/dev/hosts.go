package dev

import (
	"fmt"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"muster/internal/hostsfile"
)

// writeHosts writes the hosts file that node processes see: the system's entries plus all node
// names, which multi-node programs use to reach each other.
func (c *Cluster) writeHosts() error {
	text, err := os.ReadFile(hostsfile.Path)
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
	if !hostsfile.RootIsShared() {
		return start()
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with this goroutine
		if unix.Unshare(unix.CLONE_NEWNS) == nil && unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "") == nil {
			// This fails if /etc/hosts does not exist; node names then do not resolve.
			_ = unix.Mount(c.path("hosts"), hostsfile.Path, "", unix.MS_BIND, "")
		}
		done <- start()
	}()
	return <-done
}
