package steps

import (
	"muster/api"
	"muster/job"
)

// interactiveRequest reduces a request for the interactive step to the fields that apply to it.
// srun fills in the others from the allocation's environment.
func interactiveRequest(req *api.StepRequest) api.StepRequest {
	return api.StepRequest{Job: req.Job, Name: "interactive", Interactive: true, Step: job.InteractiveStep, HasStepID: true,
		Tasks: 1, Relative: -1, Overlap: true, Immediate: req.Immediate, Host: req.Host, PID: req.PID, CommandLine: req.CommandLine,
		Container: req.Container}
}

// layoutInteractiveStep places the interactive step where a batch script would run. Like a script,
// it can use all of the job's resources on that node but keeps none from other steps.
func layoutInteractiveStep(j *job.Job, req *api.StepRequest) *stepLayout {
	at := max(0, j.Alloc.ShareIndex(j.Alloc.BatchNode))
	share := &j.Alloc.Nodes[at]
	part := job.StepPart{Tasks: 1, CPUs: share.CPUs, MemoryMB: share.MemoryMB, Cores: share.Cores, GRES: share.GRES}
	return &stepLayout{req: req, nodes: []stepNode{{share: share, index: at, part: part, ranks: []uint32{0}}}}
}
