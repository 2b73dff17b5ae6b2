package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/journal"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// ProbeTimeout is how long a probe's process may take to start and exit.
const ProbeTimeout = 30 * time.Second

// probeMemoryMB is the memory limit of a probe. The job's own may be too small to start anything.
const probeMemoryMB = 256

// A file system counts as full if it has less than this left.
const (
	minFreeBytes  = 1 << 20
	minFreeInodes = 16
)

// ErrFull is wrapped by the error for a file system without free space or inodes.
var ErrFull = errors.New("is full")

// CheckSpace returns an error if the file system of the data or spool directory is full or unusable.
func (p *Preparer) CheckSpace() error {
	return cmp.Or(CheckFileSystem(p.cfg.DataDir), CheckFileSystem(p.cfg.Spool.Path), p.cfg.Spool.CheckMount())
}

// CheckFileSystem returns an error if the file system of dir is full or read-only. A missing dir
// passes.
func CheckFileSystem(dir string) error {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	switch { // a total of 0 means that the file system has no such limit
	case err == unix.ENOENT:
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", dir, err)
	case st.Flags&unix.ST_RDONLY != 0:
		return fmt.Errorf("%s is read-only", dir)
	case st.Blocks > 0 && st.Bavail*uint64(st.Bsize) < minFreeBytes:
		return fmt.Errorf("%s %w", dir, ErrFull)
	case st.Files > 0 && st.Ffree < minFreeInodes:
		return fmt.Errorf("%s %w (out of inodes)", dir, ErrFull)
	}
	return nil
}

// Probe goes through the stages of a launch for job 0, which does not exist, and returns the first error.
// It contains nothing from a user, but exercises the site's settings for the launch like, which may be nil.
// Probes share the job ID, so they must not overlap.
func (p *Preparer) Probe(ctx context.Context, like *pb.Launch, runner hook.ProcessRunner) error {
	if err := p.CheckSpace(); err != nil {
		return err
	}
	var limits cgroup.Limits
	if like != nil {
		limits = p.cgroupLimits(like)
	}
	if limits.MemoryMB != 0 {
		limits.MemoryMB = probeMemoryMB
	}
	if err := p.launchProbe(ctx, limits, runner); err != nil {
		return fmt.Errorf("cannot launch jobs: %w", err)
	}
	return nil
}

func (p *Preparer) launchProbe(ctx context.Context, limits cgroup.Limits, runner hook.ProcessRunner) error {
	l := &pb.Launch{Attempt: &pb.Attempt{}, Batch: true, Uid: uint32(os.Geteuid()), Gid: uint32(os.Getegid())}
	defer p.RemoveFiles(l)
	if _, err := p.cfg.Spool.WriteScript(shepherd.Key{}, []byte("\n"), l.Uid, l.Gid); err != nil {
		return err
	}
	if err := p.cfg.Records.Add(journal.Record{Launch: l}, func() *journal.State { return new(journal.State) }); err != nil {
		return err
	}
	// The epilog number routes the shepherd's events to RunProcess.
	spec := &shepherd.Spec{Key: shepherd.Key{Epilog: 1}, Path: p.cfg.Shepherd, Args: []string{p.cfg.Shepherd, shepherd.ProbeCommand},
		Dir: "/", UID: l.Uid, GID: l.Gid, Stdout: os.DevNull}
	if p.cfg.Tree != nil {
		group, err := p.cfg.Tree.CreateJob("probe", limits, true)
		if err != nil {
			return err
		}
		defer group.Remove()
		spec.CgroupsV1 = group.V1Dirs()
		spec.CgroupV2 = group.V2Dir()
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, 2*ProbeTimeout) // in case the shepherd is stuck too
	defer cancel()
	status, err := runner.RunProcess(timeoutCtx, spec, ProbeTimeout)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("the shepherd does not respond")
	case err == nil && status != 0:
		return fmt.Errorf("%s %s failed with status %d", p.cfg.Shepherd, shepherd.ProbeCommand, status)
	}
	return err
}
