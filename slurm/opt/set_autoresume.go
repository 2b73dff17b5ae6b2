package opt

import (
	"fmt"

	"muster/job"
)

func setAutoResume(o *Options, v string) error {
	switch v {
	case "1":
		o.Step.AutoResume = job.Yes
	case "0":
		o.Step.AutoResume = job.No
	default:
		return &Error{Code: 1, Text: fmt.Sprintf("invalid --auto-resume %q: use 1 or 0", v)}
	}
	return nil
}

// checkAutoResume reconciles --auto-resume=1 and --on-node-fail=restart-step, which are synonyms for
// srun.
func (o *Options) checkAutoResume() error {
	action := &o.Job.Recovery.OnNodeFail
	if o.in.Program == Srun && o.isExplicit("on-node-fail") {
		implied := job.No
		if *action == job.NodeFailRestartStep {
			implied = job.Yes
		}
		if o.Step.AutoResume != job.Default && o.Step.AutoResume != implied {
			return &Error{Code: 1, Text: fmt.Sprintf("--auto-resume contradicts --on-node-fail=%s: remove either option", *action)}
		}
		o.Step.AutoResume = implied
	}
	if o.Step.AutoResume != job.Yes {
		return nil
	}
	if o.Job.NoKill && o.isExplicit("no-kill") {
		return &Error{Code: 1, Text: "--no-kill keeps the step running after a node failure, so it cannot be restarted: remove either option"}
	}
	*action = job.NodeFailRestartStep
	return nil
}
