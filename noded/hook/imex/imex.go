// Package imex is the attempt hook that creates the device file of a job's NVIDIA IMEX channel. The job's cgroup
// keeps it from opening the other channels; see cgroup.Limits.
package imex

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"muster/noded/attempt/journal"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// variable holds the path of the job's channel.
const variable = "MUSTER_IMEX_CHANNEL"

// fileMode keeps other users out, including those outside any job. It also tells the files of this package from
// those of the driver and of nvidia-modprobe.
const fileMode = 0o600

// Provider provides IMEX channels.
type Provider struct {
	Node  string        // node name
	Dir   string        // of the device files
	Major func() uint32 // of the devices; 0 if the driver is not loaded
	Log   *slog.Logger

	mu sync.Mutex
	// owners maps each file to the attempt that created it last. The controller may have given up on an earlier one.
	owners map[string]shepherd.Key
}

func (p *Provider) path(channel uint32) string {
	return filepath.Join(p.Dir, "channel"+strconv.FormatUint(uint64(channel), 10))
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	number := a.Launch.GetResources().GetImexChannel()
	if number == 0 {
		a.Unset = append(a.Unset, variable)
		return nil
	}
	c := &channel{provider: p, attempt: a, number: number, path: p.path(number)}
	a.ProcessEnv = append(a.ProcessEnv, variable+"="+c.path)
	a.SharedPaths = append(a.SharedPaths, c.path)
	if a.MountNamespace.Covers(p.Dir) { // on a development node
		a.MountNamespace.Keep = append(a.MountNamespace.Keep, p.Dir)
	}
	return c
}

// Sweep removes the files of attempts for which an earlier noded process has left no launch record.
func (p *Provider) Sweep(records []journal.Record) {
	files, _ := filepath.Glob(filepath.Join(p.Dir, "channel*")) // most nodes have no such directory
	for _, file := range files {
		info, err := os.Lstat(file)
		isHeld := slices.ContainsFunc(records, func(r journal.Record) bool { return p.path(r.Launch.GetResources().GetImexChannel()) == file })
		if err != nil || info.Mode().Perm() != fileMode || file == p.path(0) || isHeld {
			continue
		}
		if err := os.Remove(file); err != nil {
			p.Log.Warn("failed to remove orphaned IMEX channel", "err", err)
		}
	}
}

// channel is the hook for one attempt.
type channel struct {
	provider *Provider
	attempt  *hook.Attempt
	number   uint32
	path     string
}

// Setup implements hook.Hook.
func (c *channel) Setup(context.Context) error {
	p := c.provider
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.owners == nil {
		p.owners = map[string]shepherd.Key{}
	}
	p.owners[c.path] = c.attempt.Key()
	if err := c.create(); err != nil {
		return &hook.NodeError{Err: fmt.Errorf("create IMEX channel %s on node %s: %w", c.path, p.Node, err)}
	}
	return nil
}

// create replaces the channel's file with one that belongs to the job's user.
func (c *channel) create() error {
	p := c.provider
	major := p.Major()
	if major == 0 {
		return errors.New("the NVIDIA driver is not loaded")
	}
	if err := os.Mkdir(p.Dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := errors.Join(os.Chmod(p.Dir, 0o755), c.remove()); err != nil {
		return err
	}
	if err := unix.Mknod(c.path, unix.S_IFCHR|fileMode, int(unix.Mkdev(major, c.number))); err != nil {
		return err
	}
	return os.Lchown(c.path, int(c.attempt.Launch.GetUid()), -1)
}

// Teardown implements hook.Hook.
func (c *channel) Teardown(context.Context) error {
	p := c.provider
	p.mu.Lock()
	defer p.mu.Unlock()
	if owner, known := p.owners[c.path]; known && owner != c.attempt.Key() {
		return nil
	}
	delete(p.owners, c.path)
	return c.remove()
}

func (c *channel) remove() error {
	if err := os.Remove(c.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
