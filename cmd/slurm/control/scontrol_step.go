package control

import (
	"fmt"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
)

// updateStep implements "scontrol update StepId=JOB[.STEP] TimeLimit=T". Without a step number it
// changes the time limit of all running steps of the job.
func updateStep(in *cli.Invocation, pairs []api.Pair) int {
	var request api.StepLimitRequest
	changes := false
	for _, p := range pairs {
		switch {
		case abbreviates(p.Name, "StepId", 4):
			refs, err := slurm.ParseJobRefs(p.Value)
			isPlainRef := err == nil && len(refs) == 1 && !refs[0].HasTask && !refs[0].HasHet
			if !isPlainRef {
				fmt.Fprintf(in.Stderr, "Invalid StepID parameter: %s=%s\nRequest aborted\n", p.Name, p.Value)
				return 1
			}
			if request.Job, err = resolveJobID(in, refs[0].ID, refs[0].SLUID); err != nil {
				return in.ReportRPCError("slurm_load_jobs", err)
			}
			request.Step = refs[0].Step
			request.All = !refs[0].HasStep
		case abbreviates(p.Name, "TimeLimit", 2):
			if !checkTimeLimit(in, &p) {
				return 1
			}
			limit, err := slurm.ParseTimeLimit(p.Value)
			if err != nil {
				in.Errorf("%v", err)
				return 1
			}
			request.Limit = limit
			request.Change = p.Op
			changes = true
		default:
			reportUnsupportedField(in, 0, p, "")
			return 1
		}
	}
	if !changes {
		fmt.Fprintln(in.Stderr, "No changes specified")
		return 1
	}
	return sendChange(in, api.MethodStepLimit, &request, &api.ChangeReply{})
}
