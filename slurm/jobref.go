package slurm

import (
	"fmt"
	"strings"

	"muster/api"
	"muster/job"
)

// maxRefs is the maximum number of tasks that one reference, such as 12_[0-999], may expand to.
const maxRefs = 1 << 16

// ParseJobRefs parses a job argument of squeue -j, scontrol show job or sacct -j, in the syntax of
// ParseJobSpec. An index list yields one reference per task.
func ParseJobRefs(text string) ([]api.JobRef, error) {
	errInvalid := fmt.Errorf("Invalid job id: %s", text) //lint:ignore ST1005 Slurm's text
	n, err := ParseJobSpec(text)
	if err != nil || n.Tasks != nil && n.HasHet {
		return nil, errInvalid
	}
	ref := api.JobRef{ID: n.ID, SLUID: n.SLUID, Offset: n.Offset, HasHet: n.HasHet, Step: n.Step, HasStep: n.HasStep}
	if n.Tasks == nil {
		return []api.JobRef{ref}, nil
	}
	if n.Tasks.Len() > maxRefs {
		return nil, errInvalid
	}
	var refs []api.JobRef
	for i := range n.Tasks.All {
		ref.Task = uint32(i)
		ref.HasTask = true
		refs = append(refs, ref)
	}
	return refs, nil
}

// StepName returns the part of a step's ID after the dot, such as "0" or "batch".
func StepName(s job.StepID) string {
	switch s {
	case job.BatchStep:
		return "batch"
	case job.ExternStep:
		return "extern"
	case job.InteractiveStep:
		return "interactive"
	case job.UnnumberedStep:
		return "TBD"
	}
	return fmt.Sprint(uint32(s))
}

// ParseOneJobRef parses the ID of one job, array, task or component. The error is an api.ErrInvalid.
func ParseOneJobRef(id string) (api.JobRef, error) {
	if !strings.ContainsAny(id, "[.") { // a list of tasks could be long
		if refs, err := ParseJobRefs(id); err == nil && len(refs) == 1 && refs[0].ID != 0 {
			return refs[0], nil
		}
	}
	return api.JobRef{}, api.Errorf(api.ErrInvalid, "invalid job ID %.64q: use the form 12, 12_3 or 12+1", id)
}
