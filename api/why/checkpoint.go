package why

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/slurm"
)

// noteLatestDelivery says what has become of the latest checkpoint signal of an unfinished job.
func (e *ending) noteLatestDelivery(u *Unfinished) {
	if u.Job.Attempt.Delivery != job.DeliveryNone {
		e.noteDelivery("Its", u.Job)
		return
	}
	for _, j := range slices.Backward(u.Earlier) {
		if j.Attempt.Delivery != job.DeliveryNone {
			e.noteDelivery(fmt.Sprintf("In attempt %d, its", j.Attempt.Number+1), j)
			return
		}
	}
}

// noteDelivery says what has become of an attempt's checkpoint signal, in a sentence that begins with its. Muster cannot
// see whether a handler has saved anything.
func (e *ending) noteDelivery(its string, j *job.Job) {
	option := j.Request.Recovery.CheckpointSignal
	signal := "SIG" + slurm.SignalName(option.Number)
	switch j.Attempt.Delivery {
	case job.DeliveryUnhandled:
		if option.Shell {
			e.note("%s checkpoint warning reached nobody, because the batch script had no trap for %s.", its, signal)
			e.advise("Add a trap for %s to the script, or remove B: from --checkpoint-signal.", signal)
			return
		}
		e.note("%s checkpoint warning reached nobody, because Muster found no handler for %s. Work since its own last save is lost at a restart.", its, signal)
		e.advise("%s", job.UnhandledRemedy)
	case job.DeliveryGuessed:
		e.note("%s checkpoint warning found no handler for %s, and went to a Go program, which may have ignored it.", its, signal)
	case job.DeliveryTrapped:
		if s := stepLeftRunning(j); s != nil {
			e.note("%s checkpoint warning reached a shell's trap for %s, and the script then ended while step %s still ran, so that step was killed.", its, signal, slurm.StepName(s.ID))
			e.advise("A trap interrupts wait. To let the step save its work, replace wait with: until wait; do :; done")
			return
		}
		e.note("%s checkpoint warning reached only a shell's trap for %s, which does not run during a foreground command.", its, signal)
	case job.DeliveryHandled:
		e.note("%s checkpoint warning reached a handler for %s. Its output names the process.", its, signal)
	}
}
