package attempt

import (
	"time"

	"muster/internal/wire"
	"muster/job"
	"muster/job/failure"
	"muster/noded/attempt/launch"
	"muster/noded/data/postmortem"
	"muster/noded/shepherd"
)

// needsExamination reports whether the output of a batch script may say why its job ended: the script has failed by
// itself, or may have been stuck after an error when the time limit came.
func (a *runner) needsExamination(o *outcome) bool {
	e := o.exit
	return e != nil && (e.Status != 0 || e.Signal != 0) && (a.deadlines.Ending == nil || a.deadlines.TimedOut)
}

// examineScript returns the encoded job.Failure of a batch script. It takes up to a few seconds.
func (a *runner) examineScript(e *shepherd.Exit, timedOut bool) []byte {
	cfg := &a.set.cfg
	l := a.launch
	var request job.Request
	if err := wire.Decode(l.GetInfo().GetRequest(), &request); err != nil {
		cfg.Log.Error("failed to decode the request of a failed job", "job", a.key.Job, "err", err)
		return nil
	}
	if request.HealthTest != nil {
		return nil
	}
	p := postmortem.Process{EndedAt: e.Time(), Script: []byte(cfg.Preparer.ScriptPath(l))}
	p.IsScript = true
	p.Exit = failure.Exit{Code: e.Status, Signal: uint8(e.Signal), IsStopped: timedOut}
	stdout, stderr := launch.OutputPaths(cfg.Node, l, &request.Batch)
	p.AddFile(stdout, e.OutputFrom.Stdout, postmortem.MaxTailBytes, false)
	p.AddFile(stderr, e.OutputFrom.Stderr, postmortem.MaxTailBytes, true)
	user := postmortem.User{UID: l.Uid, GID: l.Gid, Groups: l.Groups}
	finding := cfg.Steps.Examiner.Examine(a.set.ctx, job.ID(a.key.Job), user, []postmortem.Process{p})[0]
	finding = postmortem.WithWrapperError(finding, e.WrapperError)
	at := cfg.Steps.LeaderNow().Add(-time.Since(p.EndedAt))
	return wire.Encode(nil, &job.Failure{At: job.Time(at.UnixMilli()), ExitCode: p.Code, Signal: p.Signal, IsStopped: p.IsStopped, Finding: finding})
}
