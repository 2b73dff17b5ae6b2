package opt

import (
	"fmt"

	"muster/job"
)

// checkRecovery checks the response to a node failure against the other options.
func (o *Options) checkRecovery() error {
	if o.isStep() {
		return o.checkStepRecovery()
	}
	request := o.Job
	request.Interactive = o.in.Program != Sbatch
	request.Requeue = o.RequeueChoice() != job.No
	request.SetImpliedAction()
	if err := request.ValidateRecovery(); err != nil {
		return &Error{Code: 1, Text: err.Error()}
	}
	return nil
}

// checkStepRecovery refuses the options that only a new allocation can honor. Their environment
// variables describe the job, so a step ignores them.
func (o *Options) checkStepRecovery() error {
	for _, name := range []string{"spare-nodes", "spare-wait", "max-restarts", "node-change-signal"} {
		if o.isExplicit(name) {
			return &Error{Code: 1, Text: fmt.Sprintf("--%s applies to the whole job, not to a step: give it to sbatch or salloc", name)}
		}
	}
	recovery := &o.Job.Recovery
	if !o.isExplicit("on-node-fail") {
		recovery.OnNodeFail = job.NodeFailDefault
		o.unset("on-node-fail")
	}
	if action := recovery.OnNodeFail; action != job.NodeFailDefault && action != job.NodeFailRestartStep {
		return &Error{Code: 1, Text: fmt.Sprintf("--on-node-fail=%s applies to the whole job, not to a step: give it to sbatch or salloc", action)}
	}
	return nil
}
