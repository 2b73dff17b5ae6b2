package opt

import (
	"fmt"
	"strconv"

	"muster/job"
)

func setOnNodeFail(o *Options, v string) error {
	action, ok := job.ParseNodeFailAction(v)
	if !ok {
		return &Error{Code: 1, Text: fmt.Sprintf("invalid --on-node-fail %q: use requeue, restart-job, restart-step, continue or fail", v)}
	}
	o.Job.Recovery.OnNodeFail = action
	return nil
}

func setStragglerAction(o *Options, v string) error {
	action, ok := job.ParseStragglerAction(v)
	if !ok {
		return &Error{Code: 1, Text: fmt.Sprintf("invalid --on-straggler %q: use report or ignore", v)}
	}
	o.Job.Recovery.OnStraggler = action
	return nil
}

func setSpareNodes(o *Options, v string) error {
	n, err := strconv.ParseUint(v, 10, 32)
	if err != nil || n > job.MaxSpareNodes {
		return &Error{Code: 1, Text: fmt.Sprintf("invalid --spare-nodes %q: use a number of nodes between 0 and %d", v, job.MaxSpareNodes)}
	}
	o.Job.Recovery.SpareNodes = uint32(n)
	return nil
}

func setSpareWait(o *Options, v string) error {
	seconds, ok := parseDuration(v)
	if !ok || seconds > job.MaxSpareWait {
		return &Error{Code: 1, Text: fmt.Sprintf("invalid --spare-wait %q: use a time between 0 and 365d, such as 30s, 5m, MINUTES or HH:MM:SS", v)}
	}
	o.Job.Recovery.SpareWait = new(uint32(seconds))
	return nil
}

func setMaxRestarts(o *Options, v string) error {
	n, err := strconv.ParseUint(v, 10, 31)
	if err != nil {
		return &Error{Code: 1, Text: fmt.Sprintf("invalid --max-restarts %q: use a number, or 0 for no restarts", v)}
	}
	o.Job.Recovery.MaxRestarts = new(uint32(n))
	return nil
}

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
