package admit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// Template checks that the caller could submit req as a replica of a service, and that it could start. It returns the
// template without its readiness settings, the script and environment to commit with it, and messages for the user.
func Template(ctx context.Context, core service.Core, r *service.Request, req *api.SubmitRequest) (*state.Template, []state.Blob, []string, error) {
	s := newSubmission(core, r)
	if err := s.checkRequest(req); err != nil {
		return nil, nil, nil, err
	}
	j := &req.Jobs[0]
	if j.Request.Endpoint != nil {
		return nil, nil, nil, api.Invalid("a service has an address already; remove --expose, and use --ready for its path")
	}
	if err := checkReplicaOptions(req); err != nil {
		return nil, nil, nil, err
	}
	j.Request.Cron = job.Cron{}
	j.Request.Batch.SubmitHost = cmp.Or(r.Caller.Host, j.Request.Batch.SubmitHost)
	blobs := []state.Blob{newBlob(req.Script), newBlob(req.Environment)}
	setBlobs(&j.Request.Batch, blobs[0], blobs[1])
	t := &state.Template{Owner: s.callerAsOwner(), Unprivileged: !r.Caller.HasRole(), Request: j.Request, Requeue: j.Requeue}
	t.Owner.GroupNames = nil // they are looked up for each replica
	n, _, err := s.admitReplica(ctx, t, req.Script, req.Environment)
	if err != nil {
		return nil, nil, nil, err
	}
	t.Account = n.Account
	return t, blobs, s.messages, nil
}

// checkReplicaOptions rejects the options that make no sense for a job that is submitted again and again.
func checkReplicaOptions(req *api.SubmitRequest) error {
	if len(req.Jobs) > 1 {
		return api.Invalid("a replica cannot be a heterogeneous job")
	}
	j := &req.Jobs[0]
	for _, o := range []struct {
		name  string
		isSet bool
	}{
		{"--array", j.Array != ""}, {"--dependency", j.Dependency != ""}, {"--hold", j.Hold}, {"--priority", j.HasPriority},
		{"--begin", j.Request.Timing.Begin != 0}, {"--deadline", j.Request.Timing.Deadline != 0}, {"--test-only", req.TestOnly},
		{"--elastic", j.Request.Recovery.Elastic},
		{"--snapshot", j.Request.Batch.Snapshot != nil}, // a service may have no job that keeps it from being cleaned up
	} {
		if o.isSet {
			return api.Invalid(o.name + " does not apply to the replicas of a service; remove it")
		}
	}
	return nil
}

// SubmitterOf returns the caller who submitted a template, without groups.
func SubmitterOf(t *state.Template) api.Caller {
	o := &t.Owner
	authority := api.AuthorityRole
	if t.Unprivileged {
		authority = api.AuthorityUser
	}
	return api.Caller{UID: o.UID, GID: o.GID, User: o.User, Group: o.Group, Origin: o.Origin, Host: t.Request.Batch.SubmitHost, Authority: authority}
}

// Replica admits one replica as if the caller of r submitted the template now. It returns the job with its script and
// environment. The error includes any hint.
func Replica(ctx context.Context, core service.Core, r *service.Request, t *state.Template) (*state.NewJob, []state.Blob, error) {
	s := newSubmission(core, r)
	s.isOfStoredTemplate = true
	script, environment, err := ReadTemplate(ctx, core, t)
	if err != nil {
		return nil, nil, err
	}
	n, blobs, err := s.admitReplica(ctx, t, script, environment)
	if err == nil {
		err = r.AdmitExcess(core, state.ExcessBytes(&n.Request, nil))
	}
	if e, ok := errors.AsType[*api.Error](err); ok {
		err = errors.New(strings.ReplaceAll(strings.TrimSpace(e.Text+"\n"+e.Hint), "\n", "; "))
	}
	return n, blobs, err
}

func newSubmission(core service.Core, r *service.Request) *submission {
	snap := core.Snapshot()
	return &submission{core: core, r: r, snap: snap, cluster: snap.Cluster(), now: core.Now()}
}

// admitReplica admits a copy of a template's request. It rejects a job that would never start.
func (s *submission) admitReplica(ctx context.Context, t *state.Template, script, env []byte) (*state.NewJob, []state.Blob, error) {
	// Only a job that can be requeued may borrow, and a replica loses no work.
	req := &api.SubmitRequest{Jobs: []api.SubmitJob{{Requeue: cmp.Or(t.Requeue, job.Yes)}}, Script: script, Environment: env}
	if err := wire.Decode(wire.Encode(nil, &t.Request), &req.Jobs[0].Request); err != nil {
		return nil, nil, err
	}
	if err := s.checkRequest(req); err != nil {
		return nil, nil, err
	}
	grants, err := s.runSubmitScript(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	s.grants = grants[0]
	blobs := []state.Blob{newBlob(req.Script), newBlob(req.Environment)}
	setBlobs(&req.Jobs[0].Request.Batch, blobs[0], blobs[1])
	jobs := make([]state.NewJob, 1)
	if err := s.admitNew(ctx, &req.Jobs[0], &jobs[0]); err != nil {
		return nil, nil, err
	}
	if s.cannotStart != "" {
		return nil, nil, api.Invalid("a replica could never start: " + s.cannotStart)
	}
	if jobs[0].Tasks != nil {
		return nil, nil, api.Invalid("the job submit script has made the replica a job array")
	}
	if q := &jobs[0].Request; q.Recovery.Elastic || q.Endpoint != nil {
		return nil, nil, api.Invalid("the job submit script has set elastic or expose, which do not apply to a replica")
	}
	return &jobs[0], blobs, checkSizes(s.snap, jobs)
}

// ReadTemplate returns the script and environment of a template, unless they came through a revoked credential.
func ReadTemplate(ctx context.Context, core service.Core, t *state.Template) (script, environment []byte, err error) {
	if err := core.Snapshot().Trust().CheckOrigin(t.Owner.Origin); err != nil {
		return nil, nil, fmt.Errorf("%w; check the script, and submit it again with muster service update --reset", err)
	}
	var content [2][]byte
	for i, hash := range []job.Hash{t.Request.Batch.Script, t.Request.Batch.Environment} {
		if hash == (job.Hash{}) {
			continue
		}
		data, err := core.Blob(ctx, hash)
		if err != nil {
			return nil, nil, fmt.Errorf("read the service's script or environment: %w", err)
		}
		content[i] = data
	}
	return content[0], content[1], nil
}
