package dev

import (
	"os"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/internal/hostsfile"
)

// writeHosts writes the hosts file that node processes see: the system's entries plus all node
// names, which multi-node programs use to reach each other.
func (c *Cluster) writeHosts() error {
	text, err := readHosts()
	if err != nil {
		return err
	}
	var added string
	for _, name := range unlistedNames(text, c.NodeNames()) {
		added += "127.0.0.1 " + name + "\n"
	}
	if added != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	// Write in place, because running nodes have the first inode bind-mounted, and a container the second.
	err = os.WriteFile(c.path("hosts"), []byte(text+added), 0o644)
	if err == nil && c.EditsHosts && added != "" && unix.Access(hostsfile.Path, unix.W_OK) == nil {
		err = os.WriteFile(hostsfile.Path, []byte(text+added), 0o644)
	}
	return err
}

// UnlistedNodes returns the nodes that the system's hosts file does not resolve to this host.
func (c *Cluster) UnlistedNodes() ([]string, error) {
	text, err := readHosts()
	return unlistedNames(text, c.NodeNames()), err
}

func unlistedNames(hosts string, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return hostsfile.LoopbackLine(hosts, name) != "" })
}

// readHosts returns the system's hosts file, or "" if there is none.
func readHosts() (string, error) {
	text, err := os.ReadFile(hostsfile.Path)
	if os.IsNotExist(err) {
		return "", nil
	}
	return string(text), err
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
