package scratch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/noded/hook"
	"muster/noded/shepherd"
)

// memoryDir is the private directory that is backed by memory instead of the scratch disk.
const memoryDir = "/dev/shm"

var errCannotMount = errors.New("cannot give jobs private directories: the node daemon is not root with the capability SYS_ADMIN, or the shepherd is too old (reboot the node to replace it)")

// PrivateDirs provides the hook that replaces directories such as /tmp and /dev/shm with empty ones that only the
// job sees. It must follow Provider, whose directory holds their contents.
type PrivateDirs struct {
	Node string // node name
	// Keep lists the node's directories that stay visible even if they are below a private directory.
	Keep []string
	// CanMount reports whether the shepherd can create mount namespaces.
	CanMount func() bool
}

// Bind implements hook.Provider.
func (p *PrivateDirs) Bind(a *hook.Attempt) hook.Hook {
	targets := a.Launch.GetScratch().GetPrivate()
	if a.Dir == "" || len(targets) == 0 {
		return nil
	}
	h := &mounts{provider: p}
	for _, target := range targets {
		m := shepherd.Mount{Target: target}
		if target != memoryDir {
			m.Source = filepath.Join(a.Dir, strings.ReplaceAll(target, "/", "_"))
			h.sources = append(h.sources, m.Source)
		}
		a.MountNamespace.Mounts = append(a.MountNamespace.Mounts, m)
	}
	a.MountNamespace.Keep = slices.Concat(a.MountNamespace.Keep, p.Keep, []string{a.Dir})
	return h
}

// mounts is the hook for one attempt.
type mounts struct {
	provider *PrivateDirs
	sources  []string
}

// Setup implements hook.Hook. The shepherd gives the directories to the user after mounting them.
func (m *mounts) Setup(context.Context) error {
	if !m.provider.CanMount() {
		return &hook.NodeError{Err: errCannotMount}
	}
	for _, dir := range m.sources {
		err := os.Mkdir(dir, 0o700)
		if errors.Is(err, os.ErrExist) { // after a restart in place, it is taken back until it is mounted
			err = errors.Join(os.Lchown(dir, os.Geteuid(), os.Getegid()), os.Chmod(dir, 0o700))
		}
		if err != nil {
			return &hook.NodeError{Err: fmt.Errorf("create private directory on node %s: %w", m.provider.Node, err)}
		}
	}
	return nil
}

// Teardown implements hook.Hook. The directories are removed with hook.Attempt.Dir, and the shepherd
// drops the mount namespace when the attempt is released.
func (m *mounts) Teardown(context.Context) error { return nil }
