package admit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// Under Slurm, many scripts continue by submitting themselves from a trap. A job with --checkpoint-signal is resumed
// anyway, so such a submission yields the job itself.

// findResumedOriginal returns the job that submits a copy of itself after a warning, or nil if req is no such copy.
func (s *submission) findResumedOriginal(ctx context.Context, req *api.SubmitRequest) (*job.Job, error) {
	j := s.snap.Job(req.From)
	if j == nil || req.TestOnly || s.snap.Version() < 2 {
		return nil, nil
	}
	j = cmp.Or(s.snap.Job(j.Het.Leader), j)
	if j.Owner.UID != s.r.Caller.UID || s.snap.ResumingWarning(j.ID, s.now) == 0 {
		return nil, nil
	}
	q := &req.Jobs[0].Request
	isNamed := q.Invocation != nil && slices.ContainsFunc(q.Invocation.Options, func(o string) bool { return strings.HasPrefix(o, "--job-name=") })
	if isNamed && q.Name != j.Request.Name {
		return nil, nil
	}
	if isCopy, err := s.hasScriptOf(ctx, req, j.Request); !isCopy {
		return nil, err
	}
	return j, nil
}

// hasScriptOf reports whether req submits the script of another request: its text, its file after an edit, or the
// node's copy, as in sbatch "$0".
func (s *submission) hasScriptOf(ctx context.Context, req *api.SubmitRequest, other *job.Request) (bool, error) {
	own := &req.Jobs[0].Request.Batch
	if newBlob(req.Script).Hash == other.Batch.Script || own.Command != "" && scriptPath(own) == scriptPath(&other.Batch) {
		return true, nil
	}
	script, err := s.core.Blob(ctx, other.Batch.Script)
	if err != nil {
		return false, fmt.Errorf("read the script of the submitting job: %w", err)
	}
	return bytes.Equal(req.Script, job.AddExitTraps(script, other.Recovery.CheckpointSignal.Number)), nil
}

func scriptPath(b *job.Batch) string {
	if path.IsAbs(b.Command) {
		return path.Clean(b.Command)
	}
	return path.Join(b.SubmitDir, b.Command)
}

// resumeInsteadOfCopy answers the submission of a copy of j with j itself, so that the script can go on as if it had
// succeeded, and other jobs can depend on the result.
func (s *submission) resumeInsteadOfCopy(ctx context.Context, j *job.Job, reply *api.SubmitReply) (*api.SubmitReply, error) {
	result, err := s.r.Propose(ctx, s.core, s.r.NewEnvelope(s.core, &state.ResumeInsteadOfCopy{Job: j.ID, Attempt: j.Attempt.Number}))
	if err != nil {
		return nil, err
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	reply.Jobs = result.Jobs
	reply.Submitted = identifyFirst(s.snap, result.Jobs)
	reply.Messages = []string{fmt.Sprintf("warning: no copy was submitted: job %d has --checkpoint-signal, and runs this script again with its original options "+
		"and arguments once it stops. To submit the script for other work, give it another --job-name.", j.ID)}
	return reply, nil
}
