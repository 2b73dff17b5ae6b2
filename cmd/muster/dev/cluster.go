// Package dev implements muster dev: disposable clusters of real daemons on one host, for
// experiments, tests and benchmarks.
//
// A cluster lives in one directory. Up creates and starts it, and Open loads it so that Kill,
// Start and Down can crash, restart and remove its daemons. The state shared between these
// commands is stored in dev.json.
package dev

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/internal/atomicfile"
	"muster/internal/hostlist"
	"muster/internal/sharedpath"
	"muster/job"

	"golang.org/x/sys/unix"
)

// Cluster is a development cluster. Its exported fields are persisted in DIR/dev.json.
type Cluster struct {
	Dir     string // absolute path
	Name    string
	Sockets string // directory of the agent sockets; kept short for the socket path limit
	Link    string // symlink at the default socket path to the login agent, or ""
	Boot    string // host boot ID; after a reboot, the recorded PIDs are stale
	Daemons []*Daemon
	// Created is the fingerprint of the cluster's options, or "" until Up has finished.
	Created string
	// EditsHosts adds the names of nodes to the system's hosts file, if that is writable.
	EditsHosts bool

	programs string // directory that holds musterd
	lock     *os.File
	started  map[*Daemon]bool // daemons started by this invocation
	resumed  job.Time         // when Resume began; earlier registrations of nodes are stale
}

// Values of Daemon.Kind.
const (
	kindController = "ctld"
	kindNode       = "noded"
	kindLogin      = "login"
	kindGateway    = "gateway"
)

// Daemon is one daemon of the cluster and its most recent process.
type Daemon struct {
	Kind     string
	Name     string
	Args     []string // musterd arguments
	Port     int      `json:",omitempty"` // controllers only: listen port
	HTTPPort int      `json:",omitempty"` // controllers and the gateway only: port of the HTTP endpoints
	BootID   string   `json:",omitempty"` // nodes only: boot ID of the simulated machine
	Silent   bool     `json:",omitempty"` // nodes only: cut off the network by Silence
	Cloud    bool     `json:",omitempty"` // nodes only: a new machine at each start, which must be requested by name
	PID      int      // 0 if never started
	Start    uint64   // process start time in ticks since boot, to detect PID reuse
}

const stateFile = "dev.json"

// Open loads the cluster in dir and locks it against other commands until Close. programs is the
// directory that holds musterd.
func Open(dir, programs string) (*Cluster, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, noCluster(dir, err)
	}
	c, err := Read(dir)
	if err != nil {
		lock.Close()
		return nil, err
	}
	c.lock = lock
	c.programs = programs
	c.started = map[*Daemon]bool{}
	return c, nil
}

// ErrNoCluster is wrapped by the error for a directory that holds no cluster.
var ErrNoCluster = errors.New("no cluster")

func noCluster(dir string, err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w in %s; create one with muster dev up --dir %s", ErrNoCluster, dir, dir)
	}
	return err
}

// Read loads the cluster in dir without locking it.
func Read(dir string) (*Cluster, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkOwner(dir), checkOwner(filepath.Join(dir, stateFile))); err != nil {
		return nil, noCluster(dir, err)
	}
	text, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil {
		return nil, noCluster(dir, err)
	}
	c := new(Cluster)
	if err := json.Unmarshal(text, c); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, stateFile), err)
	}
	actual, actualErr := os.Stat(dir)
	recorded, recordedErr := os.Stat(c.Dir)
	// In a copy of the directory, commands would act on the original cluster.
	if actualErr != nil || recordedErr != nil || !os.SameFile(actual, recorded) {
		return nil, fmt.Errorf("the cluster in %s was copied or moved from %s and works only there", dir, c.Dir)
	}
	return c, nil
}

// checkOwner returns an error unless path belongs to the caller or root, and no other user has planted a link to it.
// Whoever controls a cluster's directory chooses what the commands run and delete.
func checkOwner(path string) error {
	place, err := sharedpath.ResolveDestination(path, false)
	if err == nil && place.IsForeign() {
		return fmt.Errorf("%s belongs to UID %d, who could make you delete files and run programs; act as that user, or choose another --dir",
			path, sharedpath.OwnerOf(place.Info))
	}
	return err
}

// lockDir takes an exclusive lock on dir, waiting for other commands to finish.
func lockDir(dir string) (*os.File, error) {
	if err := checkOwner(dir); err != nil {
		return nil, err
	}
	f, err := sharedpath.OpenFile(filepath.Join(dir, "dev.lock"), 0, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX)
		if err == nil {
			return f, nil
		}
		if err != unix.EINTR {
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", dir, err)
		}
	}
}

// Close releases the lock taken by Open.
func (c *Cluster) Close() error {
	if c.lock == nil {
		return nil
	}
	lock := c.lock
	c.lock = nil
	return lock.Close()
}

// save atomically writes dev.json.
func (c *Cluster) save() error {
	text, err := json.MarshalIndent(c, "", "\t")
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(c.Dir, stateFile), text, 0o644)
}

// Socket returns the path of the agent socket of a node or of the login host.
func (c *Cluster) Socket(daemon string) string { return filepath.Join(c.Sockets, daemon+".sock") }

// LoginSocket returns the path of the socket that users' commands connect to.
func (c *Cluster) LoginSocket() string { return c.Socket(kindLogin) }

// AuthorityDir returns the directory that holds the certificate authority.
func (c *Cluster) AuthorityDir() string { return c.path("ca") }

// File returns the path of cluster.toml.
func (c *Cluster) File() string { return c.path("cluster.toml") }

func (c *Cluster) path(more ...string) string {
	return filepath.Join(append([]string{c.Dir}, more...)...)
}

// daemonDir returns the directory of a daemon's data and certificates.
func (c *Cluster) daemonDir(d *Daemon) string {
	if d.Kind == kindLogin || d.Kind == kindGateway { // they share a host
		return c.path(kindLogin)
	}
	return c.path(d.Kind, d.Name)
}

// NodeNames returns the names of the cluster's nodes.
func (c *Cluster) NodeNames() []string {
	var names []string
	for _, d := range c.daemonsOfKind(kindNode) {
		names = append(names, d.Name)
	}
	return names
}

func (c *Cluster) daemonsOfKind(kind string) []*Daemon {
	var out []*Daemon
	for _, d := range c.Daemons {
		if d.Kind == kind {
			out = append(out, d)
		}
	}
	return out
}

// expandTarget returns one target for each node if target is noded/HOSTLIST or node/HOSTLIST, and
// target itself otherwise.
func expandTarget(target string) ([]string, error) {
	kind, list, _ := strings.Cut(target, "/")
	if kind != kindNode && kind != "node" || list == "" {
		return []string{target}, nil
	}
	targets, err := hostlist.Expand(list)
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", target, err)
	}
	for i, name := range targets {
		targets[i] = kind + "/" + name
	}
	return targets, nil
}

// find resolves a target such as ctld/leader, ctld/2, ctld/NAME, noded/n3, node/n3, login or gateway to a
// daemon. wholeNode is true for node/NAME, which also covers the node's jobs.
func (c *Cluster) find(target string) (d *Daemon, wholeNode bool, err error) {
	kind, name, _ := strings.Cut(target, "/")
	switch kind {
	case kindController:
		if name == "leader" {
			name, err = c.leader()
			if err != nil {
				return nil, false, err
			}
		}
		list := c.daemonsOfKind(kindController)
		if n, err := strconv.Atoi(name); err == nil && n >= 1 && n <= len(list) {
			return list[n-1], false, nil
		}
	case "node":
		kind = kindNode
		wholeNode = true
	}
	i := slices.IndexFunc(c.Daemons, func(d *Daemon) bool {
		return d.Kind == kind && (d.Name == name || kind == kindLogin || kind == kindGateway)
	})
	if i < 0 {
		return nil, false, fmt.Errorf("unknown target %s; valid targets are %s", target, c.validTargets())
	}
	return c.Daemons[i], wholeNode, nil
}

func (c *Cluster) validTargets() string {
	targets := []string{"ctld/leader"}
	for i := range c.daemonsOfKind(kindController) {
		targets = append(targets, fmt.Sprintf("ctld/%d", i+1))
	}
	for _, d := range c.daemonsOfKind(kindNode) {
		targets = append(targets, "noded/"+d.Name, "node/"+d.Name)
	}
	return strings.Join(append(targets, kindGateway), ", ")
}
