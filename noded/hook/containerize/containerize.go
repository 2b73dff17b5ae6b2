// Package containerize is the attempt hook that runs a batch script, or the tasks of a step, in a
// container. It only writes a container.Spec and runs muster-user-helper as the job's user; package
// container defines that contract.
//
// Root never reads a directory after giving it to the user, and removes it without following symlinks.
package containerize

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/job"
	"muster/noded/data/cache"
	"muster/noded/hook"
	"muster/noded/host/inventory"
)

// Provider provides containers.
type Provider struct {
	Node     string // node name
	BinDir   string // holds muster-user-helper and the other programs
	SpoolDir string
	Socket   string // the agent's socket
	// SharedPaths are the node's directories that every container needs.
	SharedPaths []string
	Names       *nss.Resolver
	Inventory   func() *inventory.Inventory
	Cache       *cache.Manager
	Check       *Check
}

// Bind implements hook.Provider. Every attempt gets a hook, because any step may ask for a container.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	h := &attemptHook{provider: p, attempt: a}
	ns := &a.MountNamespace
	if len(ns.Mounts) == 0 {
		return h
	}
	if dir := p.Cache.UserPath(a.Settings.Cache, a.Launch.Uid); ns.Covers(dir) { // a private directory would hide it
		ns.Keep = append(ns.Keep, dir)
		h.mountsCache = true
	}
	return h
}

// attemptHook manages the directory that the containers of an attempt have in common.
type attemptHook struct {
	provider    *Provider
	attempt     *hook.Attempt
	mountsCache bool // the user's cache directory is mounted into the job's mount namespace

	mu    sync.Mutex // serializes the creation and removal of the directory
	ended bool

	isCounted atomic.Bool // in Check.users
}

var _ hook.GroupProvider = (*attemptHook)(nil)

// dir returns the attempt's root-owned directory, which the first container creates.
func (h *attemptHook) dir() string {
	return filepath.Join(h.provider.SpoolDir, "containers"+h.attempt.Key().String())
}

// userDir returns container.Spec.AttemptDir.
func (h *attemptHook) userDir() string { return filepath.Join(h.dir(), "shared") }

// createDirs creates dir and userDir unless they exist.
func (h *attemptHook) createDirs() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended {
		return errors.New("the job has ended")
	}
	if err := owneddir.Ensure(h.dir()); err != nil {
		return err
	}
	err := owneddir.CreateFor(h.userDir(), h.attempt.Launch.Uid, h.attempt.Launch.Gid)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	return err
}

// Setup implements hook.Hook. It usually does nothing, so that jobs without containers pay nothing.
func (h *attemptHook) Setup(context.Context) error {
	if !h.mountsCache {
		return nil
	}
	l := h.attempt.Launch
	_, _, err := h.provider.Cache.UserDir(h.attempt.Settings.Cache, l.Uid, l.Gid)
	return err
}

// Teardown implements hook.Hook.
func (h *attemptHook) Teardown(context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	if h.isCounted.Swap(false) {
		h.provider.Check.users.Add(-1)
	}
	dir := h.dir()
	if _, err := os.Lstat(dir); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	h.provider.Cache.RequestSweep() // the job's containers have released their entries
	return owneddir.Remove(dir)
}

// BindGroup implements hook.GroupProvider.
func (h *attemptHook) BindGroup(g *hook.Group) hook.Hook {
	if g.Options.TransfersContainer {
		return &transferHook{parent: h}
	}
	if g.Options.Container == nil {
		return nil
	}
	if !h.isCounted.Swap(true) {
		h.provider.Check.users.Add(1)
	}
	if ns := &g.Template.MountNamespace; ns.ShowsOwn {
		ns.Shown = slices.Concat(ns.Shown, h.hostPaths(g.Options.Container))
	}
	parent := g.Dir
	if g.IsScript() {
		parent = h.dir()
	}
	return &groupHook{provider: h.provider, parent: h, group: g, dir: filepath.Join(parent, "container")}
}

// hostPaths returns the paths on the node that a container refers to, and that a private directory might hide.
func (h *attemptHook) hostPaths(c *job.Container) []string {
	paths := []string{c.Image, c.Bundle, filepath.Dir(c.Save), h.attempt.Settings.Cache.SharedDir}
	for _, m := range slices.Concat(c.Mounts, h.attempt.Settings.Containers.Mounts) {
		paths = append(paths, m.Source)
	}
	return paths
}
