package noded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/api/slurm"
	"muster/api/slurm/env"
	"muster/api/slurm/format"
	"muster/internal/bitset"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/cgroup"
	"muster/noded/hook"
	"muster/noded/journal"
	"muster/noded/procs"
	"muster/noded/shepherd"
)

// startAttempt starts preparing the attempt described by l, unless it is already present or ended
// recently. index is the Raft index of the message that carried l.
func (n *Node) startAttempt(ctx context.Context, l *pb.Launch, index uint64) {
	k := toKey(l.Attempt)
	if n.attempts[k] != nil || n.done.has(k) {
		return
	}
	n.cacheBlobs(l.Script)
	a := &attempt{key: k, launch: l, index: index, instance: n.instance, startJoules: n.meter.Joules(), epilogEnv: make(chan *pb.EpilogEnv, 1)}
	var bindErr error
	a.hooks, bindErr = hook.Bind(n.hookProviders, l)
	a.clock = newAttemptClock(n.leaderNow(), l.ClockLagMs)
	a.nodeList.published = l.NodeList.GetVersion()
	n.attempts[k] = a
	n.attemptsChanged = true
	if a.holdsDevices() {
		n.updateJobMap()
	}
	n.log.Debug("received job launch", "job", k.Job, "attempt", k.Attempt, "script", l.Batch)
	if l.BootId != n.bootID || l.JournalId != n.journal.ID {
		n.finish(ctx, a, &outcome{failed: true, nodeFault: true, detail: "the launch was meant for a different boot or data directory of this node"})
		return
	}
	if bindErr != nil {
		n.finish(ctx, a, &outcome{failed: true, nodeFault: true, detail: bindErr.Error()})
		return
	}
	if err := errors.Join(n.resolveProgressPaths(a), n.watchProgress(ctx, a)); err != nil {
		n.failLaunch(ctx, a, &outcome{failed: true, detail: err.Error()}, err)
		return
	}
	prepare, cancel := context.WithCancel(ctx)
	a.cancel = cancel
	n.runWorker(prepare, func() {
		defer cancel() // ctx would keep the context, and with it the attempt, until noded stops
		if a.preparationClaimed.Swap(true) {
			return // terminated while waiting for a worker
		}
		n.guardAttempt(ctx, k, func() {
			var r *preparedLaunch
			err := n.runPreflight(prepare, l)
			if err == nil {
				a.prologStarted.Store(true)
				err = n.runProlog(ctx, a)
			}
			if err == nil {
				r, err = n.prepare(prepare, a)
			}
			if err == nil && a.progress != nil {
				a.progress.AwaitBaseline(prepare)
			}
			n.postFor(ctx, a, func() { n.handlePrepared(ctx, a, r, err) })
		})
	})
}

// cacheBlobs caches the blobs sent inline with a launch, before a later launch refers to them.
func (p *preparer) cacheBlobs(b *pb.BatchScript) {
	if b == nil {
		return
	}
	if len(b.ScriptHash) == 16 && len(b.ScriptData) > 0 {
		p.blobs.put([16]byte(b.ScriptHash), b.ScriptData)
	}
	if len(b.EnvironmentHash) == 16 && len(b.EnvironmentData) > 0 {
		p.blobs.put([16]byte(b.EnvironmentHash), b.EnvironmentData)
	}
}

// preparedLaunch is the result of preparing an attempt.
type preparedLaunch struct {
	spec    *shepherd.Spec // nil if no script runs on this node
	tracker procTracker
	request *job.Request // nil if no script runs on this node
}

// prepare creates the script, process tracker and directories of an attempt. It runs outside the
// event loop and touches no user-supplied path.
func (p *preparer) prepare(ctx context.Context, a *attempt) (*preparedLaunch, error) {
	l := a.launch
	user, err := p.lookupUser(ctx, l.Uid)
	if err != nil {
		return nil, err
	}
	if !l.Batch {
		return p.prepareForSteps(ctx, a)
	}
	req := new(job.Request)
	if err := wire.Decode(l.GetInfo().GetRequest(), req); err != nil {
		return nil, fmt.Errorf("decode job request: %w", err)
	}
	script, err := p.resolveBlob(ctx, l.Script.GetScriptHash(), l.Script.GetScriptData())
	if err != nil {
		return nil, fmt.Errorf("get batch script: %w", err)
	}
	env, err := p.resolveBlob(ctx, l.Script.GetEnvironmentHash(), l.Script.GetEnvironmentData())
	if err != nil {
		return nil, fmt.Errorf("get job environment: %w", err)
	}
	if req.HealthTest != nil {
		env = p.withTestPath(slices.Clip(env))
	}
	if req.Batch.GetUserEnv {
		env = withLoginEnv(slices.Clip(env), user, filepath.Dir(p.cfg.Shepherd))
	}
	name, err := p.writeScript(l, script)
	if err != nil {
		return nil, err
	}
	if req.HealthTest != nil {
		if err := p.createTestOutput(l); err != nil {
			return nil, fmt.Errorf("create output file of health test: %w", err)
		}
	}
	tracker, err := p.allocateAndRecord(ctx, a, journal.Record{Instance: a.instance, Request: retainedRequest(req)})
	if err != nil {
		return nil, err
	}
	return &preparedLaunch{spec: p.scriptSpec(a, req, name, env, tracker), tracker: tracker, request: req}, nil
}

// prepareForSteps prepares an attempt on a node that runs steps but not the batch script.
func (p *preparer) prepareForSteps(ctx context.Context, a *attempt) (*preparedLaunch, error) {
	if err := owneddir.Ensure(p.spoolDir()); err != nil {
		return nil, err
	}
	tracker, err := p.allocateAndRecord(ctx, a, journal.Record{})
	return &preparedLaunch{tracker: tracker}, err
}

// allocateAndRecord creates an attempt's process tracker, completes and writes the launch record that
// refers to it, and sets up the attempt's hooks.
func (p *preparer) allocateAndRecord(ctx context.Context, a *attempt, record journal.Record) (procTracker, error) {
	if list := a.launch.NodeList; list != nil {
		if err := p.writeNodeList(a.launch, list); err != nil {
			return nil, err
		}
	}
	tracker, err := p.newTracker(a.key, p.cgroupLimits(a.launch), a.launch.Batch)
	if err != nil {
		return nil, err
	}
	record.Index = a.index
	record.ClockOffsetMS = int64(a.clock)
	record.Launch = a.launch
	record.TrackerID = trackerID(tracker)
	if err := p.records.Add(record); err != nil {
		return nil, errors.Join(err, tracker.Remove())
	}
	if err := a.hooks.Setup(ctx); err != nil {
		return nil, errors.Join(err, tracker.Remove())
	}
	return tracker, nil
}

// lookupUser resolves uid and fails only if the node's name service says that the user does not
// exist. An unreachable name service does not block the launch, which already carries the IDs.
func (p *preparer) lookupUser(ctx context.Context, uid uint32) (nss.User, error) {
	user, err := p.names.User(ctx, uid)
	if errors.Is(err, nss.ErrUnknown) {
		return user, fmt.Errorf("uid %d is not known on node %s; check its name service with: getent passwd %d", uid, p.cfg.Name, uid)
	}
	if err != nil {
		p.log.Warn("failed to look up user; launching anyway", "uid", uid, "err", err)
	}
	return user, nil
}

// memoryLimitMB returns the memory limit of an attempt on this node, or 0 if it has none.
func memoryLimitMB(l *pb.Launch) uint64 {
	if l.GetResources().GetUnconstrainedMemory() {
		return 0
	}
	return l.GetResources().GetMemoryMb()
}

// cgroupLimits returns the limits for an attempt's cgroup.
func (p *preparer) cgroupLimits(l *pb.Launch) cgroup.Limits {
	lim := cgroup.Limits{MemoryMB: memoryLimitMB(l), PIDs: p.cfg.MaxPIDs}
	if !l.GetResources().GetWholeNode() && !l.GetResources().GetUnconstrainedCores() {
		lim.CPUs = p.inventory().CPUList(l.GetResources().GetCores())
	}
	held := l.GetResources().GetDevices()
	lim.DeniedDevices = p.inventory().DeniedToJob(l.GetResources())
	lim.HasDevices = len(p.inventory().DeniedToStep(held, nil)) > 0
	lim.HugePages = p.inventory().HugePages(held)
	return lim
}

// copyLimits returns the limits for the programs that stage an attempt's data. They get none of its
// GRES devices, because a stage-out may be repeated after these have gone to another job.
func (p *preparer) copyLimits(l *pb.Launch) cgroup.Limits {
	lim := p.cgroupLimits(l)
	lim.DeniedDevices = append(lim.DeniedDevices, p.inventory().DeniedToStep(l.GetResources().GetDevices(), nil)...)
	return lim
}

// scriptSpec builds the shepherd's launch specification for a batch script. vars is the submitted
// environment.
func (p *preparer) scriptSpec(a *attempt, req *job.Request, script string, vars []byte, tracker procTracker) *shepherd.Spec {
	l := a.launch
	batch := &req.Batch
	stdout, stderr := p.outputPaths(l, batch)
	s := &shepherd.Spec{
		Key: toKey(l.Attempt), Path: script, Args: append([]string{script}, batch.Args...), Dir: batch.WorkDir,
		UID: l.Uid, GID: l.Gid, Groups: l.Groups, Umask: batch.Umask, Append: batch.Append == job.Yes,
		Stdin: p.expandPath(l, batch, batch.Stdin), Stdout: stdout, Stderr: stderr,
		CgroupsV1: tracker.V1Dirs(), CgroupV2: tracker.V2Dir(), Env: p.batchEnv(a, req, vars), Lease: shepherdLease(l, tracker), MountNamespace: a.hooks.MountNamespace,
	}
	if req.HealthTest != nil {
		s.Stdout = filepath.Join(p.jobDir(s.Key), testOutputName)
	}
	if polled, ok := tracker.(*procs.Tracker); ok {
		s.Limits = append(s.Limits, polled.MarkerLimit())
	}
	for _, lim := range batch.Rlimits {
		if number, ok := slurm.LimitNumber(lim.Name); ok {
			s.Limits = append(s.Limits, shepherd.Limit{Name: lim.Name, Resource: number, Value: lim.Value})
		}
	}
	return s
}

// outputPaths returns the files of a batch script's standard output and error. stderr is "" if the
// script has no separate file for it.
func (p *preparer) outputPaths(l *pb.Launch, batch *job.Batch) (stdout, stderr string) {
	fallback := "slurm-%j.out"
	if l.GetInfo().GetArrayJob() != 0 {
		fallback = "slurm-%A_%a.out"
	}
	return p.expandPath(l, batch, cmp.Or(batch.Stdout, fallback)), p.expandPath(l, batch, batch.Stderr)
}

// expandPath expands a filename pattern and makes it absolute. An empty pattern stays empty.
func (p *preparer) expandPath(l *pb.Launch, batch *job.Batch, pattern string) string {
	if pattern == "" {
		return ""
	}
	file := env.ExpandPattern(pattern, p.patternNames(l))
	if !filepath.IsAbs(file) {
		file = filepath.Join(batch.WorkDir, file)
	}
	return file
}

func (p *preparer) patternNames(l *pb.Launch) *env.PatternValues {
	info := l.GetInfo()
	short, _, _ := strings.Cut(p.cfg.Name, ".")
	return &env.PatternValues{
		Job: job.ID(l.Attempt.Job), ArrayJob: job.ID(info.GetArrayJob()), ArrayTask: info.GetArrayTask(), Name: info.GetName(),
		User: l.User, Node: short, NodeIndex: l.NodeIndex, Restarts: info.GetRestarts(), SLUID: sluid(info), Step: "batch",
	}
}

func sluid(info *pb.JobInfo) string { return string(format.AppendSLUID(nil, info.GetSluid())) }

// withLoginEnv adds the variables that a login would set and that base lacks (--export=NONE,
// --get-user-env). Unlike Slurm, it does not run the user's login scripts. PATH includes programDir,
// the directory of Muster's programs, so that the script finds srun.
func withLoginEnv(base []byte, u nss.User, programDir string) []byte {
	dirs := []string{"/usr/local/bin", "/usr/bin", "/bin"}
	if filepath.IsAbs(programDir) && !slices.Contains(dirs, programDir) {
		dirs = slices.Insert(dirs, 0, programDir)
	}
	has := map[string]bool{}
	for _, e := range slurm.SplitEnvironment(base) {
		name, _, _ := strings.Cut(e, "=")
		has[name] = true
	}
	for _, v := range [][2]string{{"HOME", u.Home}, {"SHELL", u.Shell}, {"USER", u.Name}, {"LOGNAME", u.Name}, {"PATH", strings.Join(dirs, ":")}} {
		if !has[v[0]] && v[1] != "" {
			base = slurm.JoinEnvironment(base, v[0]+"="+v[1])
		}
	}
	return base
}

// hetJobEnv returns the heterogeneous job information for the job's environment.
func hetJobEnv(info *pb.JobInfo) env.HetJob {
	h := env.HetJob{Size: uint32(len(info.Het))}
	for _, p := range info.Het {
		c := env.HetComponent{ID: job.ID(p.Job), Name: p.Name, Account: p.Account, Partition: p.Partition, QOS: p.Qos, MemoryPerCPU: p.MemoryPerCpu}
		for _, n := range p.Nodes {
			c.Nodes = append(c.Nodes, env.NodeTasks{Name: n.Name, CPUs: n.Cpus, Tasks: n.Tasks})
		}
		h.Components = append(h.Components, c)
	}
	return h
}

// batchEnv returns the submitted environment plus the job's variables and the path of this node's
// agent socket, as NUL-terminated entries. The shepherd adds the process ID.
func (p *preparer) batchEnv(a *attempt, req *job.Request, base []byte) []byte {
	l := a.launch
	info := l.GetInfo()
	j := &env.Job{
		SpareNodes: info.GetSpareNodes(),
		ID:         job.ID(l.Attempt.Job), ArrayJob: job.ID(info.ArrayJob), ArrayTask: info.ArrayTask,
		Bounds:   job.ArrayBounds{Count: info.ArrayCount, Min: info.ArrayMin, Max: info.ArrayMax, Step: info.ArrayStep},
		Restarts: info.Restarts, SLUID: sluid(info), Cluster: info.Cluster, Name: info.Name, Partition: info.Partition,
		Account: info.Account, QOS: info.Qos, Reservation: info.Reservation, Licenses: info.Licenses,
		User: l.User, UID: l.Uid, GID: l.Gid, Group: l.Group, Request: req,
		GPUDefaults: job.GPUDefaults{CPUs: uint16(info.DefCpusPerGpu), MemoryMB: info.DefMemoryPerGpuMb},
		Node:        p.cfg.Name, NodeIndex: l.NodeIndex, CPUs: l.GetResources().GetCpus(), MemoryMB: l.GetResources().GetMemoryMb(),
		Cores: len(l.GetResources().GetCores()), WholeNodes: l.GetResources().GetWholeNode(), Start: toStateTime(l, l.StartMs), End: toStateTime(l, l.EndMs),
	}
	for _, node := range l.Nodes {
		j.Nodes = append(j.Nodes, env.NodeTasks{Name: node.Name, CPUs: node.Cpus, Tasks: node.Tasks})
	}
	j.Devices = deviceIDs(l.GetResources().GetDevices())
	j.Visible = p.visibleDevicesEnv(l.GetResources().GetDevices())
	j.Het = hetJobEnv(info)
	j.Address = p.inventory().Address
	j.AddressPattern = p.inventory().AddressPattern
	deviceVars := p.inventory().DeviceVariables()
	env := env.ForBatchScript(j, slices.DeleteFunc(slurm.SplitEnvironment(base), func(e string) bool {
		name, _, _ := strings.Cut(e, "=")
		return slices.Contains(deviceVars, name) || name == job.CheckpointFileVariable || name == "NOTIFY_SOCKET" && l.Progress.GetHasSocket()
	}))
	size := 1 << 10 // room for the variables appended below
	for _, e := range env {
		size += len(e) + 1
	}
	b := make([]byte, 0, size)
	for _, e := range env {
		if strings.HasPrefix(e, "MUSTER_SOCKET=") || strings.HasPrefix(e, "MUSTER_NODELIST_FILE=") || strings.HasPrefix(e, "MUSTER_BOOT_ID=") || strings.HasPrefix(e, shepherd.PIDVariable+"=") {
			continue
		}
		b = append(append(b, e...), 0)
	}
	b = append(append(b, "MUSTER_SOCKET="+p.cfg.Socket...), 0)
	b = append(append(b, "MUSTER_BOOT_ID="+p.bootID...), 0) // the boot of the node that this attempt belongs to
	for _, v := range slices.Concat(p.nodeEnv(a), p.notifyEnv(l), p.nodeListEnv(l)) {
		b = append(append(b, v...), 0)
	}
	return b
}

// deviceIDs returns the GRES allocated to an attempt on this node.
func deviceIDs(parts []*pb.AllocatedGres) []env.DeviceIDs {
	var out []env.DeviceIDs
	for _, d := range parts {
		ids := env.DeviceIDs{Name: d.Name, Count: d.Count}
		if len(d.Index) > 0 {
			ids.Index = &bitset.Set{}
			for _, i := range d.Index {
				ids.Index.Add(int(i))
			}
		}
		out = append(out, ids)
	}
	return out
}

// handlePrepared continues an attempt after preparation: it finishes it on failure, and otherwise
// transfers its input or launches it.
func (n *Node) handlePrepared(ctx context.Context, a *attempt, r *preparedLaunch, err error) {
	if n.attempts[a.key] != a || a.state != preparing {
		return
	}
	if r != nil {
		a.tracker = r.tracker
	}
	var prologErr prologError
	var nodeErr *hook.NodeError
	var preflightErr preflightError
	switch {
	case errors.As(err, &preflightErr):
		n.finish(ctx, a, &outcome{failed: true, nodeFault: true, preflightFailed: true, detail: err.Error()})
	case errors.As(err, &prologErr) && a.ending == nil:
		n.failLaunch(ctx, a, &outcome{failed: true, signal: uint32(unix.SIGTERM), detail: err.Error(), drain: drainReason(reasonPrologError, err)}, err)
	case errors.As(err, &prologErr):
		n.finish(ctx, a, &outcome{releaseOnly: !a.launch.Batch, signal: uint32(unix.SIGTERM), detail: err.Error(), drain: drainReason(reasonPrologError, err)})
	case a.ending != nil:
		n.finish(ctx, a, &outcome{signal: uint32(unix.SIGTERM), releaseOnly: !a.launch.Batch})
	case errors.As(err, &nodeErr):
		n.failLaunch(ctx, a, &outcome{failed: true, nodeFault: true, detail: err.Error(), drain: nodeErr.Error()}, err)
	case err != nil:
		n.failLaunch(ctx, a, &outcome{failed: true, detail: err.Error()}, err)
	case a.hasLease() && !n.lease.supported:
		n.finish(ctx, a, &outcome{failed: true, nodeFault: true, detail: reasonNoLeaseSupport, drain: reasonNoLeaseSupport})
	case a.hooks.InputPending():
		n.transferIn(ctx, a, r)
	default:
		n.launchPrepared(ctx, a, r)
	}
}

// launchPrepared sends a fully prepared attempt to the shepherd or, if it has no script here,
// opens it for steps.
func (n *Node) launchPrepared(ctx context.Context, a *attempt, r *preparedLaunch) {
	a.hooks.MarkStarted()
	if r.spec == nil {
		a.state = holding
		a.activeSince = time.Now()
		if a.suspended { // suspended during preparation
			a.suspended = false
			n.suspend(ctx, a)
		}
	} else {
		a.state = starting
		n.launchScript(ctx, a, r.request, r.spec)
	}
	if a.hasLease() {
		n.startLease(a)
	}
	if a.pendingLease != 0 {
		n.requestLease(a, a.pendingLease)
	}
	n.armTimeLimit(ctx, a, a.launch.EndMs)
	if r.spec == nil {
		n.publishNodeList(ctx, a)
		n.steps.WakeWaiting(a.key)
	}
}

// handleStarted processes the shepherd's report that a batch script has started.
func (n *Node) handleStarted(ctx context.Context, r shepherd.Process) {
	a := n.attempts[r.Key]
	if a == nil || a.state != starting || r.PID == 0 {
		return
	}
	a.pid = r.PID
	a.activeSince = time.Now()
	n.log.Debug("job started", "job", a.key.Job, "attempt", a.key.Attempt, "pid", r.PID)
	if tracker, ok := a.tracker.(*procs.Tracker); ok {
		tracker.SetLeader(r.PID)
	}
	if a.tracker == nil { // its cgroups are gone, so it must have ended
		n.log.Error("running job has no cgroup", "job", a.key.Job)
		a.tracker = n.procs.NewTracker(a.key, 0)
	}
	if a.queuedOutput != "" {
		n.shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: a.queuedOutput})
		a.queuedOutput = ""
	}
	isTerminated := a.ending != nil
	n.markRunning(ctx, a)
	if isTerminated {
		return
	}
	for _, s := range a.queuedSignals {
		n.sendSignal(a, s)
	}
	a.queuedSignals = nil
	if a.suspended {
		a.suspended = false
		n.suspend(ctx, a)
	}
	n.publishNodeList(ctx, a)
	n.steps.WakeWaiting(a.key)
}

// markRunning moves an attempt whose script has started to the running phase, where its time limit and
// any earlier termination request take effect.
func (n *Node) markRunning(ctx context.Context, a *attempt) {
	a.state = running
	e := a.ending
	if e == nil {
		n.armTimeLimit(ctx, a, a.launch.EndMs)
		return
	}
	a.stopTimers()
	a.ending = nil
	a.killTimer = nil
	n.terminate(ctx, a, e)
}

// handleLaunchFailure finishes an attempt that the shepherd could not start.
func (n *Node) handleLaunchFailure(ctx context.Context, f shepherd.Failure) {
	a := n.attempts[f.Key]
	if a == nil || a.state == finishing {
		return
	}
	o := &outcome{detail: f.Text}
	switch f.Fault {
	case shepherd.FaultOutput:
		o.signal = outputFailureSignal
	case shepherd.FaultExec:
		o.code = f.Errno
	case shepherd.FaultAborted:
		o.signal = uint32(unix.SIGKILL)
	default:
		o.failed = true
		n.failLaunch(ctx, a, o, nil)
		return
	}
	n.finish(ctx, a, o)
}

// outputFailureSignal is the signal number that Slurm shows for a job whose output file could not
// be opened (ExitCode 0:53).
const outputFailureSignal = 53
