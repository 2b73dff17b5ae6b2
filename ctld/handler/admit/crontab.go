package admit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// Limits on the size of a crontab. Disabling an entry rewrites the whole text, and one command can
// disable all entries.
const (
	maxCrontab        = 256 << 10 // bytes
	maxCrontabLines   = 10_000
	maxCrontabEntries = 1000
)

// setCrontab handles crontab.set, which replaces the caller's crontab. Each entry is validated
// like a submitted job. If any entry is rejected, nothing changes.
func setCrontab(ctx context.Context, core service.Core, r *service.Request, req *api.CrontabRequest) (*api.CrontabResult, error) {
	if result, ok := r.PriorResult(core, r.CommandID(0)); ok {
		if err := service.ResultError(result); err != nil {
			return nil, err
		}
		return &api.CrontabResult{Jobs: result.Jobs}, nil
	}
	// Even without entries, because the next scrontab -e would install those of the text.
	if err := r.CheckMayRun(); err != nil && req.Text != "" {
		return nil, err
	}
	snap := core.Snapshot()
	if err := checkCrontab(snap, req); err != nil {
		return nil, err
	}
	cmd := &state.SetCrontab{Table: state.Crontab{UID: r.Caller.UID, Text: req.Text}, Jobs: make([]state.NewJob, len(req.Entries))}
	if snap.Version() >= 2 {
		cmd.Table.User = r.Caller.User
	}
	env := newBlob(req.Environment)
	var blobs []state.Blob
	if len(req.Entries) > 0 { // only entries check the environment's size
		blobs = append(blobs, env)
	}
	reply := &api.CrontabResult{}
	for i := range req.Entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		e := &req.Entries[i]
		s := &submission{core: core, r: r, snap: snap, cluster: snap.Cluster(), now: core.Now()}
		entryBlobs, err := s.admitEntry(ctx, e, env, &cmd.Jobs[i])
		var apiErr *api.Error
		switch {
		case errors.As(err, &apiErr) && apiErr.Kind != api.ErrBusy:
			reply.Failure = apiErr.Text
			reply.FailedEntry = uint32(i)
			return reply, nil
		case err != nil:
			return nil, err
		}
		if err := service.ResultError(snap.CheckSubmitCost(cmd.Jobs[:i+1])); err != nil {
			return nil, err
		}
		blobs = append(blobs, entryBlobs...)
		reply.Messages = append(reply.Messages, s.messages...)
	}
	if err := checkSizes(snap, cmd.Jobs); err != nil {
		return nil, err
	}
	result, err := r.Propose(ctx, core, r.NewEnvelope(core, cmd), blobs...)
	if err != nil {
		return nil, err
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	reply.Jobs = result.Jobs
	return reply, nil
}

// checkCrontab validates a crontab as a whole, before its entries are validated individually.
func checkCrontab(snap *state.Snapshot, req *api.CrontabRequest) error {
	lines := strings.Count(strings.TrimSuffix(req.Text, "\n"), "\n") + 1
	switch {
	case len(req.Text) > maxCrontab || lines > maxCrontabLines || len(req.Entries) > maxCrontabEntries:
		return api.Invalid(fmt.Sprintf("A crontab may have at most %d bytes, %d lines and %d entries", maxCrontab, maxCrontabLines, maxCrontabEntries))
	case len(req.Entries) == 0:
		return nil
	case snap.Cluster().Access.NoScrontab:
		return api.Invalid("scrontab is disabled on this cluster")
	case req.Text == "":
		return api.Invalid("The request has crontab entries but no crontab text")
	}
	next := uint32(0) // first line after the previous entry
	for i := range req.Entries {
		c := &req.Entries[i].Cron
		if c.FirstLine < next || c.LastLine < c.FirstLine || int(c.LastLine) >= lines {
			return api.Invalid(fmt.Sprintf("The lines of crontab entry %d overlap an earlier entry or are not in the crontab", i+1))
		}
		next = c.LastLine + 1
	}
	return checkJobCount(snap, len(req.Entries))
}

// admitEntry validates one crontab entry and fills in out as a job that is pending until the
// entry's first run. It returns the job's script, and its environment if that is not env.
func (s *submission) admitEntry(ctx context.Context, e *api.CrontabEntry, env state.Blob, out *state.NewJob) ([]state.Blob, error) {
	e.Job.Request.Cron = e.Cron
	whole := &api.SubmitRequest{Jobs: []api.SubmitJob{e.Job}, Script: e.Script, Environment: env.Data}
	if err := s.checkRequest(whole); err != nil {
		return nil, err
	}
	grants, err := s.runSubmitScript(ctx, whole)
	if err != nil {
		return nil, err
	}
	e.Job = whole.Jobs[0]
	s.grants = grants[0]
	blobs := []state.Blob{newBlob(whole.Script)}
	if !bytes.Equal(whole.Environment, env.Data) {
		env = newBlob(whole.Environment)
		blobs = append(blobs, env)
	}
	setBlobs(&e.Job.Request.Batch, blobs[0], env)
	if e.Job.Array != "" {
		return nil, api.Invalid("A crontab entry cannot be a job array")
	}
	if len(e.Cron.Spec) > service.MaxTextLen {
		return nil, api.Invalid("The time specification of the crontab entry is too long")
	}
	if err := checkRanges(&e.Job.Request); err != nil { // before the begin time is used
		return nil, err
	}
	next, err := service.NextCronRun(s.snap, e.Cron.Spec, max(s.now, e.Job.Request.Timing.Begin))
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	if e.Job.Requeue == job.No {
		s.messages = append(s.messages, "warning: --no-requeue is ignored in a crontab, so a run that is interrupted starts again")
	}
	e.Job.Requeue = job.Yes // the job is requeued after each run
	e.Job.Request.Timing.Begin = next
	return blobs, s.admitNew(ctx, &e.Job, out)
}
