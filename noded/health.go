package noded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/cgroup"
	"muster/noded/journal"
	"muster/noded/shepherd"
)

// A launch can fail because of the node or because of the job, and the error seldom tells which:
// ENOMEM, for example, may come from the job's own memory limit. After a failed launch, the node
// therefore launches a probe that contains nothing from a user. Only if that fails too is the
// fault the node's.

// Components of the node that can have a problem (see setProblem).
const (
	spaceComponent  = "space"
	launchComponent = "launch"
)

const (
	// spaceCheckInterval is the time between checks of the node's free space.
	spaceCheckInterval = time.Second
	// probeInterval is the time between probes while the node cannot launch jobs, and thus the
	// shortest time that it stays out of service.
	probeInterval = 10 * time.Second
	// probeTimeout is how long a probe's process may take to start and exit.
	probeTimeout = 30 * time.Second
)

// A file system counts as full if it has less than this left.
const (
	minFreeBytes  = 1 << 20
	minFreeInodes = 16
)

// healthState is the event loop's state for probing the node.
type healthState struct {
	probeDue  time.Time   // when to probe next; zero if no probe is needed
	probeSpec probeConfig // from the launch that failed last
}

// probeConfig holds the site's settings for a job, which a probe must also exercise.
type probeConfig struct {
	limits      cgroup.Limits
	scratchBase string
}

// probeMemoryMB is the memory limit of a probe. The job's own may be too small to start anything.
const probeMemoryMB = 256

// probeConfigFor returns the configuration of a probe that resembles the launch l.
func (p *preparer) probeConfigFor(l *pb.Launch) probeConfig {
	c := probeConfig{limits: p.cgroupLimits(l), scratchBase: l.GetScratch().GetBase()}
	if c.limits.MemoryMB != 0 {
		c.limits.MemoryMB = probeMemoryMB
	}
	return c
}

// setProblem records a problem with one component of the node, or clears it if problem is "". If
// the component changed between healthy and faulty, it notifies the controllers and returns true.
func (n *Node) setProblem(component, problem string) bool {
	if (n.problems[component] == "") == (problem == "") {
		return false
	}
	if problem == "" {
		delete(n.problems, component)
	} else {
		n.problems[component] = problem
	}
	n.link.reconnect()
	return true
}

// problemSummary returns the reasons why the node must not get jobs, or "" if it is healthy.
func (n *Node) problemSummary() string {
	return strings.Join(slices.Compact(slices.Sorted(maps.Values(n.problems))), "; ")
}

// recordCheck takes the node out of service if the check of a component failed, and otherwise
// clears that component's problem.
func (n *Node) recordCheck(component string, err error) {
	switch {
	case err == nil && n.setProblem(component, ""):
		n.log.Info("node fault has cleared", "component", component)
	case err != nil && n.setProblem(component, strings.ReplaceAll(truncateMiddle(err.Error()), "\n", "; ")):
		n.log.Error("node fault; not accepting jobs", "component", component, "err", err)
	}
}

// recordLaunchFault takes the node out of service until a probe succeeds.
func (n *Node) recordLaunchFault(err error) {
	n.recordCheck(launchComponent, err)
	n.health.probeDue = time.Now().Add(probeInterval)
}

// requestProbe schedules a probe after a launch failure that needs no verdict, such as a step's.
func (n *Node) requestProbe(l *pb.Launch) {
	if n.health.probeDue.IsZero() {
		n.health = healthState{probeDue: time.Now(), probeSpec: n.probeConfigFor(l)}
	}
}

// failLaunch finishes an attempt that could not be launched, once a probe has shown whether the
// node is at fault. cause is the error from preparing the attempt, if any.
func (n *Node) failLaunch(ctx context.Context, a *attempt, o *outcome, cause error) {
	a.stopTimers()
	a.state = finishing
	a.failure = o.detail
	config := n.probeConfigFor(a.launch)
	n.runBackground(ctx, a, func() {
		err := n.probe(ctx, config)
		if ctx.Err() != nil {
			return
		}
		if err == nil && isResourceError(cause) { // a probe needs less than a job
			err = fmt.Errorf("cannot launch jobs: %w", cause)
		}
		n.postFor(ctx, a, func() {
			n.log.Warn("failed to launch job", "job", a.key.Job, "attempt", a.key.Attempt, "node_fault", err != nil || o.nodeFault, "err", o.detail)
			if err != nil {
				n.health.probeSpec = config
				n.recordLaunchFault(err)
				o.nodeFault = true
				o.drain = "" // the node returns by itself
			}
			n.finish(ctx, a, o)
		})
	})
}

// isResourceError reports whether err means that the node has run out of space or descriptors, or
// that a disk has failed.
func isResourceError(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EROFS, unix.EIO, unix.EMFILE, unix.ENFILE}, errno)
}

// monitorHealth checks the node's free space and runs the probes that are due, until ctx is
// canceled.
func (n *Node) monitorHealth(ctx context.Context) {
	tick := time.NewTicker(spaceCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		err := n.checkSpace()
		n.post(ctx, func() {
			n.recordCheck(spaceComponent, err)
			n.startDueProbe(ctx)
		})
	}
}

// startDueProbe starts a probe in the background if one is due.
func (n *Node) startDueProbe(ctx context.Context) {
	if n.health.probeDue.IsZero() || time.Now().Before(n.health.probeDue) {
		return
	}
	due := time.Now().Add(probeTimeout + probeInterval)
	n.health.probeDue = due
	config := n.health.probeSpec
	n.background.Go(func() {
		err := n.probe(ctx, config)
		n.post(ctx, func() {
			switch {
			case err != nil:
				n.recordLaunchFault(err)
			case n.health.probeDue.Equal(due): // no fault has occurred meanwhile
				n.health.probeDue = time.Time{}
				n.recordCheck(launchComponent, nil)
			}
		})
	})
}

// checkSpace returns an error if the file system of the data or spool directory is full or unusable.
func (p *preparer) checkSpace() error {
	return cmp.Or(checkFileSystem(p.cfg.DataDir), checkFileSystem(p.spoolDir()), p.checkSpoolMount())
}

// checkFileSystem returns an error if the file system of dir is full or read-only. A missing dir
// passes.
func checkFileSystem(dir string) error {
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
		return fmt.Errorf("%s is full", dir)
	case st.Files > 0 && st.Ffree < minFreeInodes:
		return fmt.Errorf("%s is out of inodes", dir)
	}
	return nil
}

// probe goes through the stages of a launch for job 0, which does not exist, and returns the first
// error. It must not run on the event loop.
func (n *Node) probe(ctx context.Context, c probeConfig) error {
	n.probeMu.Lock()
	defer n.probeMu.Unlock()
	if err := n.checkSpace(); err != nil {
		return err
	}
	if c.scratchBase != "" {
		if err := checkFileSystem(c.scratchBase); err != nil {
			return err
		}
	}
	if err := n.cfg.Panics.Run("launch probe", func() error { return n.launchProbe(ctx, c.limits) }); err != nil {
		return fmt.Errorf("cannot launch jobs: %w", err)
	}
	return nil
}

func (n *Node) launchProbe(ctx context.Context, limits cgroup.Limits) error {
	l := &pb.Launch{Attempt: &pb.Attempt{}, Batch: true, Uid: uint32(os.Geteuid()), Gid: uint32(os.Getegid())}
	defer n.removeFiles(shepherd.Key{}, true)
	if _, err := n.writeScript(l, []byte("\n")); err != nil {
		return err
	}
	if err := n.records.Add(journal.Record{Launch: l}); err != nil {
		return err
	}
	// The epilog number routes the shepherd's events to RunProcess.
	spec := &shepherd.Spec{Key: shepherd.Key{Epilog: 1}, Path: n.cfg.Shepherd, Args: []string{n.cfg.Shepherd, shepherd.ProbeCommand},
		Dir: "/", UID: l.Uid, GID: l.Gid, Stdout: os.DevNull}
	if n.tree != nil {
		group, err := n.tree.CreateJob("probe", limits, true)
		if err != nil {
			return err
		}
		defer group.Remove()
		spec.CgroupsV1 = group.V1Dirs()
		spec.CgroupV2 = group.V2Dir()
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, 2*probeTimeout) // in case the shepherd is stuck too
	defer cancel()
	status, err := n.steps.RunProcess(timeoutCtx, spec, probeTimeout)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("the shepherd does not respond")
	case err == nil && status != 0:
		return fmt.Errorf("%s %s failed with status %d", n.cfg.Shepherd, shepherd.ProbeCommand, status)
	}
	return err
}
