// Package launch creates and removes the node resources of an attempt: its script, environment, cgroup and
// launch record. It also runs the prolog, the epilog and launch probes. It knows nothing of the event loop,
// and touches no user-supplied path.
package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/spool"
	"muster/noded/data/transfer"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
	"muster/slurm"
)

// Config describes the node to a Preparer.
type Config struct {
	Node     string // node name
	BootID   string
	DataDir  string
	Socket   string // path of the agent's socket
	Shepherd string // path of muster-shepherd, which is next to Muster's other programs
	MaxPIDs  uint64 // process limit per job

	Spool   *spool.Dir
	Records *journal.Launches
	Tree    *cgroup.Tree // nil if cgroups are unavailable
	Names   *nss.Resolver
	// Inventory returns the node's current hardware inventory.
	Inventory func() *inventory.Inventory
	IMEX      func() inventory.IMEX // the channels that jobs must hold to open them; may be nil
	// Controller blocks until a controller is connected, and returns its client.
	Controller func(context.Context) (pb.ControllerClient, error)
	Log        *slog.Logger
}

// Preparer prepares attempts. It is safe for concurrent use.
type Preparer struct {
	cfg   Config
	procs *procs.Scanner // fallback without cgroups
	blobs *blobCache
}

// NewPreparer returns a Preparer for a node.
func NewPreparer(cfg Config) *Preparer {
	return &Preparer{cfg: cfg, procs: &procs.Scanner{Socket: cfg.Socket}, blobs: newBlobCache()}
}

// Prepared is the result of preparing an attempt.
type Prepared struct {
	Tracker Tracker
	Spec    *shepherd.Spec // nil if no script runs on this node
	Request *job.Request   // nil if no script runs on this node

	withLoginEnv func(login []string) []byte // returns Spec.Env; nil unless the script needs the login environment
}

// Prepare creates the script and the process tracker of an attempt, completes and writes its launch record,
// and sets up its hooks. state returns the attempt's latest state.
func (p *Preparer) Prepare(ctx context.Context, a *hook.Attempt, record journal.Record, state func() *journal.State) (*Prepared, error) {
	l := a.Launch
	record.Launch = journal.StripLaunch(l)
	if !l.Batch {
		if err := owneddir.Ensure(p.cfg.Spool.Path); err != nil {
			return nil, err
		}
		tracker, err := p.newTracker(a)
		if err != nil {
			return nil, err
		}
		if err := p.recordAndSetUp(ctx, a, tracker, record, state); err != nil {
			return nil, err
		}
		return &Prepared{Tracker: tracker}, nil
	}
	var task job.TaskSize
	if err := wire.DecodeStrict(l.GetInfo().GetTaskSize(), &task); err != nil {
		return nil, fmt.Errorf("decode the size of the job's tasks: %w", err)
	}
	script, err := p.writeScript(ctx, a)
	if err != nil {
		return nil, err
	}
	tracker, err := p.newTracker(a)
	if err != nil {
		return nil, err
	}
	req := &script.request
	record.Launch.Info.Request = retainedRequest(req)
	if err := p.recordAndSetUp(ctx, a, tracker, record, state); err != nil {
		return nil, err
	}
	spec := p.scriptSpec(a, req, script.path, p.batchEnv(a, req, task, script.env, state().Deadlines.EndMS), tracker)
	prepared := &Prepared{Tracker: tracker, Spec: spec, Request: req}
	if req.Batch.GetUserEnv && req.HealthTest == nil {
		prepared.withLoginEnv = func(login []string) []byte {
			return p.batchEnv(a, req, task, p.withDefaults(script.env, login), state().Deadlines.EndMS)
		}
	}
	return prepared, nil
}

// batchScript is a script in the spool directory, with what was submitted along with it.
type batchScript struct {
	path    string
	request job.Request
	env     []byte // NUL-terminated entries
}

// writeScript fetches the script and the environment of a batch job, and creates its job directory.
func (p *Preparer) writeScript(ctx context.Context, a *hook.Attempt) (*batchScript, error) {
	l := a.Launch
	s := new(batchScript)
	if err := wire.DecodeStrict(l.GetInfo().GetRequest(), &s.request); err != nil {
		return nil, fmt.Errorf("decode job request: %w", err)
	}
	text, err := p.resolveBlob(ctx, l.Script.GetScriptHash(), l.Script.GetScriptData())
	if err != nil {
		return nil, fmt.Errorf("get batch script: %w", err)
	}
	s.env, err = p.resolveBlob(ctx, l.Script.GetEnvironmentHash(), l.Script.GetEnvironmentData())
	if err != nil {
		return nil, fmt.Errorf("get job environment: %w", err)
	}
	if s.request.HealthTest != nil {
		user, err := p.cfg.Names.User(ctx, l.Uid)
		if err != nil {
			return nil, err
		}
		s.env = p.withDefaults(p.withTestPath(slices.Clip(s.env)), shepherd.BaseLoginEnv(user.Name, user.Home, user.Shell))
	}
	s.path, err = p.cfg.Spool.WriteScript(hook.KeyOf(l.Attempt), a.EditScript(text), l.Uid, l.Gid)
	if err != nil {
		return nil, err
	}
	if s.request.HealthTest != nil {
		if err := p.createTestOutput(l); err != nil {
			return nil, fmt.Errorf("create output file of health test: %w", err)
		}
	}
	return s, nil
}

// SubmittedEnv returns the NAME=value entries of the job environment with a hash, or none if the hash is empty.
func (p *Preparer) SubmittedEnv(ctx context.Context, hash []byte) ([]string, error) {
	env, err := p.resolveBlob(ctx, hash, nil)
	if err != nil {
		return nil, fmt.Errorf("get job environment: %w", err)
	}
	return slurm.SplitEnvironment(env), nil
}

// StagingUser returns the settings of a job that its staging needs.
func (p *Preparer) StagingUser(ctx context.Context, l *pb.Launch) (transfer.User, error) {
	env, err := p.SubmittedEnv(ctx, l.GetScratch().GetStaging().GetEnvironmentHash())
	if err != nil {
		return transfer.User{}, err
	}
	user := transfer.User{Env: env}
	if !l.Batch && l.Submission == nil {
		return user, nil
	}
	req := new(job.Request)
	if err := wire.DecodeStrict(l.GetInfo().GetRequest(), req); err != nil {
		return user, fmt.Errorf("decode job request: %w", err)
	}
	stdout, stderr := OutputPaths(p.cfg.Node, l, &req.Batch)
	if l.Batch {
		user.Log = cmp.Or(stderr, stdout)
	} else if !req.Interactive {
		user.ScriptLog = cmp.Or(stderr, stdout)
	}
	user.Umask = uint32(req.Batch.Umask)
	return user, nil
}

// Restore returns what Prepare returned for a batch script that a previous noded process launched, without
// the script and the user's environment. endMS is the attempt's time limit.
func (p *Preparer) Restore(a *hook.Attempt, tracker Tracker, endMS int64) *Prepared {
	req := new(job.Request)
	var task job.TaskSize
	info := a.Launch.GetInfo()
	if err := cmp.Or(wire.DecodeStrict(info.GetRequest(), req), wire.DecodeStrict(info.GetTaskSize(), &task)); err != nil {
		p.cfg.Log.Error("failed to decode job request", "job", a.Key().Job, "err", err)
	}
	return &Prepared{Tracker: tracker, Spec: p.scriptSpec(a, req, "", p.batchEnv(a, req, task, nil, endMS), tracker), Request: req}
}

// ScriptOptions returns the options of a request that the hooks of its batch script act on.
func ScriptOptions(req *job.Request) hook.Options { return hook.Options{Container: req.Container} }

// retainedRequest returns the encoded part of a batch job's request that is needed after a restart: by ScriptOptions,
// and to find the job's output when it ends.
func retainedRequest(req *job.Request) []byte {
	b := &req.Batch
	return wire.Encode(nil, &job.Request{
		Container: req.Container, HealthTest: req.HealthTest,
		Batch: job.Batch{WorkDir: b.WorkDir, Stdout: b.Stdout, Stderr: b.Stderr, Append: b.Append, Umask: b.Umask},
	})
}

// recordAndSetUp writes the launch record that refers to an attempt's tracker, and sets up the attempt's hooks. If that
// fails, it removes the tracker.
func (p *Preparer) recordAndSetUp(ctx context.Context, a *hook.Attempt, tracker Tracker, record journal.Record, state func() *journal.State) error {
	record.TrackerID = trackerID(tracker)
	if err := p.cfg.Records.Add(record, state); err != nil {
		return errors.Join(err, tracker.Remove())
	}
	if err := a.Setup(ctx); err != nil {
		return errors.Join(err, tracker.Remove())
	}
	return nil
}

// RemoveFiles removes an attempt's job directory and launch record, and logs any error.
func (p *Preparer) RemoveFiles(l *pb.Launch) {
	if l.Batch {
		if err := p.cfg.Spool.RemoveJobDir(hook.KeyOf(l.Attempt)); err != nil {
			p.cfg.Log.Warn("failed to remove job directory", "job", l.Attempt.Job, "err", err)
		}
	}
	if err := p.cfg.Records.Remove(l.Attempt); err != nil {
		p.cfg.Log.Error("failed to remove launch record", "job", l.Attempt.Job, "err", err)
	}
}

// scriptSpec builds the shepherd's launch specification for a batch script.
func (p *Preparer) scriptSpec(a *hook.Attempt, req *job.Request, script string, env []byte, tracker Tracker) *shepherd.Spec {
	l := a.Launch
	batch := &req.Batch
	stdout, stderr := OutputPaths(p.cfg.Node, l, batch)
	s := &shepherd.Spec{
		Key: a.Key(), Path: script, Args: append([]string{script}, batch.Args...), Dir: batch.WorkDir,
		UID: l.Uid, GID: l.Gid, Groups: l.Groups, Umask: batch.Umask, Append: batch.Append == job.Yes,
		Stdin: ExpandPath(p.cfg.Node, l, batch, batch.Stdin), Stdout: stdout, Stderr: stderr,
		CgroupsV1: tracker.V1Dirs(), CgroupV2: tracker.V2Dir(), Env: env, Lease: ShepherdLease(l, tracker), MountNamespace: a.MountNamespace,
	}
	s.RequiresDir = l.Submission != nil
	s.GuardsPaths = l.Submission != nil
	if l.Submission != nil && batch.Append == job.Default {
		s.SharesOutput = hook.SubmissionOf(l)
		s.IsFirstWriter = TruncatesOutput(l, batch)
		s.JoinsStdout, s.JoinsStderr = l.JoinsStdout, l.JoinsStderr
		s.Append = !s.IsFirstWriter // for a shepherd of version 1
	}
	if req.HealthTest != nil {
		s.Stdout = filepath.Join(p.cfg.Spool.JobDir(s.Key), testOutputName)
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

// ShepherdLease returns the lease parameters that the shepherd needs to freeze an attempt.
func ShepherdLease(l *pb.Launch, tracker Tracker) shepherd.Lease {
	lease := hook.LeaseOf(l)
	lease.FreezerFile = tracker.FreezerFile()
	return lease
}

// ScriptPath returns the path of the copy of a batch script that an attempt runs.
func (p *Preparer) ScriptPath(l *pb.Launch) string {
	return p.cfg.Spool.ScriptPath(hook.KeyOf(l.Attempt))
}
