package steps

import (
	"context"
	"fmt"
	"hash/fnv"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// queueStep stores a step of srun --async that has to wait, and replies with a grant that has only
// its ID. srun then repeats the request with Dequeue.
func queueStep(ctx context.Context, core service.Core, r *service.Request, j *job.Job, req *api.StepRequest, key uint64) (*api.StepReply, error) {
	step := (&stepLayout{req: req}).toStep()
	step.QueueKey = key
	if err := core.Snapshot().CheckStepSize(j, &step); err != nil {
		return nil, api.Invalid(err.Error())
	}
	cmd := &state.StepCreate{Job: j.ID, Attempt: j.Attempt.Number, Step: step, EvenInGrace: true, Queue: true}
	result, err := r.Propose(ctx, core, r.NewEnvelope(core, cmd))
	if err != nil {
		return nil, err
	}
	return resendGrant(core, r, req, result)
}

// queueKey returns the job.Step.QueueKey for a request, or 0 if the step is not asynchronous.
func queueKey(req *api.StepRequest) uint64 {
	if !req.Queue && !req.Dequeue {
		return 0
	}
	resources := *req
	resources.Name = ""
	resources.CommandLine = ""
	resources.Container = ""
	resources.Host = ""
	resources.PID = 0
	resources.Stdin = ""
	resources.Stdout = ""
	resources.Stderr = ""
	resources.Files = job.StepFiles{}
	resources.Limit = 0
	resources.Step = 0
	resources.Immediate = false
	resources.Queue = false
	resources.Dequeue = false
	hash := fnv.New64a()
	hash.Write(wire.Encode(nil, &resources))
	return hash.Sum64() | 1
}

// earlierInQueue describes the pending step that must start before the requested one, or returns
// "". Steps that request the same resources start in order. Others may overtake, as in Slurm.
func earlierInQueue(j *job.Job, req *api.StepRequest, key uint64) string {
	if key == 0 {
		return ""
	}
	for i := range j.Attempt.Steps {
		s := &j.Attempt.Steps[i]
		if s.State == job.Pending && s.QueueKey == key && (req.Queue || s.ID < req.Step) {
			return fmt.Sprintf("StepId=%d.%d was queued earlier", j.ID, s.ID)
		}
	}
	return ""
}

// isPending reports whether the job has a pending step with the given ID.
func isPending(j *job.Job, id job.StepID) bool {
	s := j.FindStep(id)
	return s != nil && s.State == job.Pending
}
