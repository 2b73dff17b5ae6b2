package steps

import (
	"math"

	"muster/api"
	"muster/job"
)

// validateRequest rejects values that srun never sends and that would overflow the layout's
// arithmetic. It reduces the request for a hidden step, which escapes the limits on steps, to what
// a file transfer needs.
func validateRequest(req *api.StepRequest) error {
	if req.Hidden {
		isImmediate := req.Immediate
		*req = *api.NewCopyRequest(req.Job, req.Nodes)
		req.Immediate = isImmediate
		return nil
	}
	if req.Interactive {
		*req = interactiveRequest(req)
	}
	switch {
	case req.Tasks > maxStepTasks:
		return api.Errorf(api.ErrInvalid, "a step may have at most %d tasks", maxStepTasks)
	case req.CPUsPerTask > math.MaxUint16, req.TasksPerNode > math.MaxUint16:
		return api.Errorf(api.ErrInvalid, "a step may have at most %d CPUs per task and tasks per node", math.MaxUint16)
	case req.Memory.Per > job.MemoryPerGPU:
		return api.Invalid("The request has an unsupported memory unit")
	case req.Queue && req.Dequeue, (req.Queue || req.Dequeue) && req.HasStepID:
		return api.Invalid("The request has conflicting ways to identify the step")
	case req.Ports < api.PortsByTasks:
		return api.Invalid("The request has a negative number of ports")
	}
	if err := req.GRES.Validate(); err != nil {
		return api.Reject(api.ErrInvalid, api.CodeGRES).WithCause(err)
	}
	return nil
}
