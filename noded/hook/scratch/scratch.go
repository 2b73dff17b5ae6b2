// Package scratch is the attempt hook that gives each attempt a directory on the node's scratch disk.
//
// BASE/NODE/JOB.ATTEMPT, below the base set in cluster.toml, is owned by root. It contains the user's
// scratch directory and the files of later hooks. It keeps its name after a restart in place.
package scratch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/owneddir"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/loop"
)

// Variable is the environment variable that holds the job's scratch directory on the node.
const Variable = "MUSTER_SCRATCH"

// Provider provides scratch directories, and bounds their size.
type Provider struct {
	Node string // node name
	// DefaultBase serves the jobs that stage data if cluster.toml sets no base. It is created on demand.
	DefaultBase string
	Loop        *loop.Loop

	attached hook.Table[*directory] // owned by the event loop
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	base := a.Launch.GetScratch().GetBase()
	usesDefault := base == "" && a.Launch.GetScratch().GetStaging() != nil
	if usesDefault {
		base = p.DefaultBase
	}
	if base == "" {
		return nil
	}
	a.ScratchDir = userDir(base, p.Node, a.Launch)
	a.Dir = filepath.Dir(a.ScratchDir)
	a.Env = append(a.Env, Variable+"="+a.ScratchDir)
	a.SharedPaths = append(a.SharedPaths, a.ScratchDir)
	return &directory{provider: p, attempt: a, createsBase: usesDefault}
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
	parent := filepath.Join(base, node)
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
		return &hook.NodeError{Err: fmt.Errorf("create job scratch directory on node %s: %w", d.provider.Node, err)}
	}
	return nil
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
	if _, err := os.Lstat(a.ScratchDir); err == nil && a.InheritsData() {
		return owneddir.Check(a.Dir)
	}
	if err := owneddir.Remove(a.Dir); err != nil {
		return err
	}
	// The job that has filled the disk may have ended a moment ago, before the disk-space check could notice.
	if disk, err := statDisk(filepath.Dir(a.Dir)); err == nil && disk.isFull() {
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
