package containerize

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/conf/settings"
	"muster/health"
	"muster/internal/capture"
	"muster/internal/owneddir"
	"muster/internal/refresh"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/noded/container"
	"muster/noded/data/cache"
	"muster/noded/host/inventory"
	"muster/noded/shepherd"
)

const (
	// The probe runs at these intervals, and whenever a job with containers fails.
	healthyInterval = time.Minute
	faultyInterval  = 5 * time.Second
	// confirmDelay separates a first failure from the second that it takes to report a fault. A sweep meanwhile
	// frees the space of a container that has filled the cache's disk, so that the node is not blamed for it.
	confirmDelay = time.Second
	// doctorTimeout is how long muster doctor waits for a fresh result.
	doctorTimeout = 2 * time.Second

	// probeID is the user and group of the probe: nobody.
	probeID = 65534
)

// Files in the data directory that record who has asked for containers on this node.
const (
	usedByDaemonUser = "containers-used"
	usedByOthers     = "containers-used-by-others"
)

// Check tests whether the node can start containers, by starting one that has nothing from a user. It does nothing
// until a job has asked for a container on this node, so that other clusters see no alarm and pay nothing. Its
// methods are safe for concurrent use.
type Check struct {
	DataDir   string
	Shepherd  string // path of muster-shepherd, next to which the other programs are
	Socket    string // the agent's socket
	Cache     *cache.Manager
	Inventory func() *inventory.Inventory
	Report    func([]health.Finding) // replaces the check's findings
	Log       *slog.Logger

	loop     refresh.Loop
	settings atomic.Pointer[settings.Node] // nil until Configure
	last     atomic.Pointer[probeResult]   // nil if the check does not apply
	users    atomic.Int32                  // attempts that use containers
	marked   sync.Map                      // names of the files that noteUse has created
	running  chan probeResult              // a probe that has not ended; owned by Run
}

type probeResult struct {
	err      error
	warnings []string
}

// Configure applies the node's settings.
func (c *Check) Configure(s *settings.Node) {
	c.settings.Store(s)
	c.loop.Request()
}

// Request asks for a probe without waiting for it, if a job on the node uses containers.
func (c *Check) Request() {
	if c.users.Load() > 0 {
		c.loop.Request()
	}
}

// noteUse records that a user has asked for a container, which starts the probes.
func (c *Check) noteUse(uid uint32) {
	name := usedByOthers
	if int(uid) == os.Geteuid() {
		name = usedByDaemonUser
	}
	if _, isKnown := c.marked.Load(name); isKnown {
		return
	}
	if err := os.WriteFile(filepath.Join(c.DataDir, name), nil, 0o600); err != nil {
		c.Log.Warn("failed to record the use of containers", "err", err)
	}
	c.marked.Store(name, true)
	c.loop.Request()
}

func (c *Check) isMarked(name string) bool {
	_, isKnown := c.marked.Load(name)
	_, err := os.Stat(filepath.Join(c.DataDir, name))
	return isKnown || err == nil
}

// Recheck waits for a new result if a job on the node uses containers, or until ctx ends.
func (c *Check) Recheck(ctx context.Context) {
	if c.users.Load() > 0 {
		c.loop.Refresh(ctx)
	}
}

// Diagnose returns the node's problems with containers, for muster doctor.
func (c *Check) Diagnose(ctx context.Context) []api.HostProblem {
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout)
	defer cancel()
	c.loop.Refresh(ctx)
	last := c.last.Load()
	if last == nil {
		return nil
	}
	return hostcheck.ContainerProblems(last.err, last.warnings)
}

// Run repeats the check until ctx is canceled.
func (c *Check) Run(ctx context.Context) {
	interval := func() time.Duration {
		if c.isFaulty() {
			return faultyInterval
		}
		return healthyInterval
	}
	c.loop.Run(ctx, interval, func(bool) { c.update(ctx) })
}

func (c *Check) isFaulty() bool {
	last := c.last.Load()
	return last != nil && last.err != nil
}

func (c *Check) update(ctx context.Context) {
	s := c.settings.Load()
	if s == nil {
		return // a finding of the previous daemon stays
	}
	isDisabled := s.Access.NoContainers || slices.Contains(s.Health.Checks.Disabled, health.CheckContainer)
	if isDisabled || !c.isMarked(usedByOthers) && !c.isMarked(usedByDaemonUser) {
		c.last.Store(nil)
		c.Report(nil)
		return
	}
	result := c.probeWithTimeout(ctx, s)
	if result.err != nil && !c.isFaulty() {
		c.Cache.RequestSweep()
		select {
		case <-time.After(confirmDelay):
			result = c.probeWithTimeout(ctx, s)
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return
	}
	c.last.Store(&result)
	if result.err == nil {
		c.Report(nil)
		return
	}
	summary := "containers cannot start: " + result.err.Error()
	c.Report([]health.Finding{{Check: health.CheckContainer, Severity: health.SeverityDegraded, Summary: summary}})
}

// probeWithTimeout runs the probe, and fails if it takes longer than container.ProbeTimeout. If an earlier probe is still
// blocked, it waits for that one instead, so that a dead disk does not accumulate blocked threads.
func (c *Check) probeWithTimeout(ctx context.Context, s *settings.Node) probeResult {
	if c.running == nil {
		done := make(chan probeResult, 1)
		c.running = done
		go func() { // ends when the disk responds
			warnings, err := c.probe(ctx, s)
			done <- probeResult{err: err, warnings: warnings}
		}()
	}
	select {
	case result := <-c.running:
		c.running = nil
		return result
	case <-time.After(container.ProbeTimeout):
		return probeResult{err: fmt.Errorf("a test container did not start within %s; the cache's disk may hang", container.ProbeTimeout)}
	case <-ctx.Done():
		return probeResult{err: ctx.Err()}
	}
}

func (c *Check) probe(ctx context.Context, s *settings.Node) (warnings []string, err error) {
	binDir := filepath.Dir(c.Shepherd)
	program := filepath.Join(binDir, container.Program)
	if _, err := exec.LookPath(program); err != nil {
		return nil, fmt.Errorf("%w; install %s next to muster-shepherd", errors.Unwrap(err), container.Program)
	}
	dir, err := c.Cache.CreateProbeDir(s.Cache)
	if err != nil {
		return nil, fmt.Errorf("the cache is unusable: %w", err)
	}
	defer owneddir.Remove(dir) // the next probe reports a failure

	args := []string{program, container.ProbeCommand, dir}
	user := container.User{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid()), Name: "probe", Group: "probe"}
	// Root needs no user namespace and can read everything, so it cannot stand in for other users, nor they for it.
	if user.UID == 0 && c.isMarked(usedByOthers) {
		user.UID, user.GID = probeID, probeID
		args = shepherd.AsUserArgs(c.Shepherd, probeID, probeID, pathGroups(dir, binDir), args)
	}
	err = handOver(dir, &container.Spec{
		Options:    job.Container{Image: filepath.Join(dir, "image")},
		Site:       container.Site{Writable: true, CDIDirs: s.Containers.CDIDirs},
		AttemptDir: dir,
		User:       user,
		Socket:     c.Socket,
		BinDir:     binDir,
		Cache:      container.Cache{Dir: filepath.Join(dir, "cache"), MaxBytes: math.MaxInt64},
		Probe:      &container.Devices{Granted: describeDevices(c.Inventory().HostDevices())},
	})
	if err != nil {
		return nil, fmt.Errorf("the cache is unusable: %w", err)
	}
	output := &capture.Tail{Max: maxReasonBytes}
	err = siteprogram.Run(ctx, container.ProbeTimeout, args, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{siteprogram.PathEnv()}
		cmd.Stdout = output
	})
	lines := strings.FieldsFunc(string(output.Bytes), func(r rune) bool { return r == '\n' })
	switch {
	case err == nil:
		return lines, nil
	case len(lines) > 0:
		return nil, errors.New(strings.Join(lines, "; "))
	}
	return nil, fmt.Errorf("%s %s: %w", container.Program, container.ProbeCommand, err)
}

// pathGroups returns the groups, other than root's, that own the given directories or their parents. A site may open
// these to its users' group only.
func pathGroups(dirs ...string) []uint32 {
	var groups []uint32
	for _, dir := range dirs {
		for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			var stat unix.Stat_t
			if unix.Stat(dir, &stat) == nil && stat.Gid != 0 && !slices.Contains(groups, stat.Gid) {
				groups = append(groups, stat.Gid)
			}
		}
	}
	return groups
}
