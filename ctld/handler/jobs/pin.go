package jobs

import (
	"cmp"
	"context"
	"sync"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// imagePinner handles job.pin-image. All nodes of a job call it at the same moment, so it serializes
// the proposals for a job: the first one is committed, and the other calls find it in the state.
type imagePinner struct {
	proposing [64]sync.Mutex // indexed by job ID modulo the length
}

func (p *imagePinner) handle(ctx context.Context, core service.Core, r *service.Request, req *api.PinImageRequest) (*api.PinImageReply, error) {
	digest, err := lookupPin(core, r, req)
	if err == nil && digest == "" && req.Pin.Digest != "" {
		digest, err = p.propose(ctx, core, r, req)
	}
	if err != nil {
		return nil, err
	}
	return &api.PinImageReply{Digest: digest}, nil
}

// propose commits the requested pin unless another call has stored one, and returns the job's digest.
func (p *imagePinner) propose(ctx context.Context, core service.Core, r *service.Request, req *api.PinImageRequest) (string, error) {
	if err := req.Pin.Validate(); err != nil {
		return "", api.Invalid(err.Error())
	}
	mu := &p.proposing[req.Job%job.ID(len(p.proposing))]
	mu.Lock()
	defer mu.Unlock()
	if digest, err := lookupPin(core, r, req); err != nil || digest != "" {
		return digest, err
	}
	result, err := r.Propose(ctx, core, r.NewEnvelope(core, &state.PinImage{Job: req.Job, Pin: req.Pin}))
	if err == nil {
		err = service.ResultError(result)
	}
	if err != nil {
		return "", err
	}
	return result.Text, nil
}

// lookupPin authorizes the caller and returns the job's digest for the reference, or "".
func lookupPin(core service.Core, r *service.Request, req *api.PinImageRequest) (string, error) {
	j := r.VisibleJob(core.Snapshot(), req.Job)
	if j == nil {
		return "", api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	}
	if err := cmp.Or(r.CheckOwner(j), r.CheckMayRunIn(core.Snapshot(), j)); err != nil {
		return "", err
	}
	if !j.State.IsActive() {
		return "", api.Errorf(api.ErrState, "job %d is not running", j.ID)
	}
	return j.PinnedDigest(req.Pin.Reference), nil
}
