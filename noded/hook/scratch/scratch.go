// Package scratch is the attempt hook that gives each attempt a directory on the node's scratch disk.
//
// BASE/NODE/JOB.ATTEMPT, below the base set in cluster.toml, is owned by root. It contains the user's
// scratch directory, the private directories and the files of later hooks. It keeps its name after a restart in place.
// The package also decides what stays on the node's disks when they run short of room.
package scratch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/diskspace"
	"muster/internal/owneddir"
	"muster/job"
	"muster/noded/data/cache"
	"muster/noded/hook"
	"muster/noded/loop"
)

// Variable is the environment variable that holds the job's scratch directory on the node.
const Variable = "MUSTER_SCRATCH"

// Provider provides scratch directories, and bounds their size.
type Provider struct {
	Node    string // node name
	DataDir string // of the node's daemon
	Host    *Host
	// SharesTmp leaves jobs the node's temporary directories, unless the site has listed private ones.
	SharesTmp bool
	// CanMount reports whether the shepherd can create mount namespaces.
	CanMount func() bool
	// UnsavedUntil returns until when an attempt's directory stays because it has unsaved results, or false if it has none.
	UnsavedUntil func(dir string) (time.Time, bool)
	Cache        *cache.Manager
	Loop         *loop.Loop
	Log          *slog.Logger

	base     atomic.Pointer[string] // see SetBase
	attached hook.Table[*directory] // owned by the event loop
	spares   sparePool
	removing sync.Mutex // serializes the removal of what ended jobs have left
	losses   lossLog
}

// SetBase sets the base of cluster.toml, which is "" if there is none, and returns all bases in which the node may have
// directories.
func (p *Provider) SetBase(base string) []string {
	p.base.Store(&base)
	return p.bases()
}

// stagingBase serves the jobs that stage data if cluster.toml sets no base. It is created on demand.
func (p *Provider) stagingBase() string { return filepath.Join(p.DataDir, "scratch") }

// tempBase is like stagingBase for the jobs that only have private directories, which need not survive a reboot.
func (p *Provider) tempBase() string {
	if p.Host.tmpBase != nil {
		return p.Host.tmpBase.Name()
	}
	return p.stagingBase()
}

func (p *Provider) bases() []string {
	bases := []string{p.stagingBase(), p.tempBase()}
	if base := p.base.Load(); base != nil && *base != "" {
		bases = append(bases, *base)
	}
	slices.Sort(bases)
	return slices.Compact(bases)
}

// parents returns the node's directory in each base.
func (p *Provider) parents() []string {
	parents := p.bases()
	for i, base := range parents {
		parents[i] = filepath.Join(base, p.Node)
	}
	return parents
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	settings := a.Launch.GetScratch()
	d := &directory{provider: p, attempt: a, createsBase: settings.GetBase() == ""}
	if d.createsBase && settings.GetStaging() == nil {
		if len(p.privateMounts(settings)) == 0 {
			return nil
		}
		a.Dir = filepath.Dir(userDir(p.tempBase(), p.Node, a.Launch))
		return d
	}
	a.ScratchDir = userDir(cmp.Or(settings.Base, p.stagingBase()), p.Node, a.Launch)
	a.Dir = filepath.Dir(a.ScratchDir)
	a.Env = append(a.Env, Variable+"="+a.ScratchDir)
	a.SharedPaths = append(a.SharedPaths, a.ScratchDir)
	return d
}

// Name returns the name of an attempt's directory.
func Name(l *pb.Launch) string { return filepath.Dir(userDir("", "", l)) }

func userDir(base, node string, l *pb.Launch) string {
	return job.ScratchDir(base, node, job.ID(l.Attempt.GetJob()), l.Attempt.GetAttempt()-l.GetScratch().GetRestarts())
}

// List returns the directories of a node's attempts below base, including any that lost their launch record
// in a crash. If the base is world-writable, a user could have created the node's directory or a symlink
// with its name; that is an error.
func List(base, node string) ([]string, error) {
	dirs, err := listAll(filepath.Join(base, node))
	return slices.DeleteFunc(dirs, func(dir string) bool {
		return strings.HasSuffix(dir, leftSuffix) || strings.HasSuffix(dir, spareSuffix)
	}), err
}

// listAll is like List for the node's directory in a base, and includes what ended attempts have left.
func listAll(parent string) ([]string, error) {
	err := owneddir.Check(parent)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil // no job has run yet
	}
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(parent)
	var dirs []string
	for _, e := range entries {
		dirs = append(dirs, filepath.Join(parent, e.Name()))
	}
	return dirs, err
}

// directory is the hook for one attempt.
type directory struct {
	provider    *Provider
	attempt     *hook.Attempt
	runner      hook.Runner // nil until Attach
	createsBase bool
	// These are 0 unless this process has created the directory.
	freeBytesAtStart, freeInodesAtStart atomic.Int64
}

// Attach implements hook.Observer.
func (d *directory) Attach(r hook.Runner) error {
	d.runner = r
	d.provider.attached.Add(d.attempt, d)
	return nil
}

// Observe implements hook.Observer.
func (d *directory) Observe(e hook.Event) {
	if e == hook.Removed {
		delete(d.provider.attached, d.attempt.Key())
	}
}

// isEnding reports whether the attempt has ended or is being terminated. It runs on the event loop.
func (d *directory) isEnding() bool {
	status := d.runner.Status()
	return status.Phase.HasEnded() || status.Deadlines.Ending != nil
}

// OwnsData implements hook.DataOwner.
func (d *directory) OwnsData() {}

// Setup implements hook.Hook.
func (d *directory) Setup(context.Context) error {
	if err := d.create(); err != nil {
		return setupError(d.attempt, fmt.Errorf("create job scratch directory on node %s: %w", d.provider.Node, err))
	}
	return nil
}

// setupError blames the node for a directory that it cannot create. A full disk is left to the node's checks if the site has
// not asked for the directory, because they let the node return by itself.
func setupError(a *hook.Attempt, err error) error {
	if a.ScratchDir == "" && diskspace.IsExhausted(err) {
		return err
	}
	return &hook.NodeError{Err: err}
}

func (d *directory) create() error {
	a := d.attempt
	ensure := owneddir.Ensure
	if d.createsBase {
		ensure = owneddir.EnsureAll
	}
	if err := ensure(filepath.Dir(a.Dir)); err != nil {
		return err
	}
	if disk, err := d.provider.statDisk(filepath.Dir(a.Dir)); err == nil {
		d.freeBytesAtStart.Store(disk.bytes.free)
		d.freeInodesAtStart.Store(disk.inodes.free)
	}
	if a.InheritsData() {
		if _, err := os.Lstat(cmp.Or(a.ScratchDir, a.Dir)); err == nil {
			return owneddir.Check(a.Dir)
		}
	}
	if a.ScratchDir == "" && d.provider.spares.take(a.Dir, a.Launch.Uid) {
		return nil
	}
	if err := owneddir.Remove(a.Dir); err != nil {
		return err
	}
	if a.ScratchDir == "" {
		return owneddir.Ensure(a.Dir)
	}
	// The job that has filled the disk may have ended a moment ago, before the disk-space check could notice.
	if disk, err := d.provider.statDisk(filepath.Dir(a.Dir)); err == nil && disk.isFull() {
		return fmt.Errorf("%s: %w", filepath.Dir(a.Dir), unix.ENOSPC)
	}
	if err := owneddir.Ensure(a.Dir); err != nil {
		return err
	}
	return owneddir.CreateFor(a.ScratchDir, a.Launch.Uid, a.Launch.Gid)
}

// Teardown implements hook.Hook.
func (d *directory) Teardown(context.Context) error {
	dir := d.attempt.Dir
	if err := owneddir.Remove(dir); err != nil {
		return fmt.Errorf("remove scratch directory %s: %w", dir, err)
	}
	return nil
}
