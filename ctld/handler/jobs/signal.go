package jobs

import (
	"context"
	"fmt"
	"slices"
	"syscall"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// signalOutbox collects the signals of a request, at most one for each job or step.
type signalOutbox struct {
	signals []service.Signal
	results map[recipient][]int // indexes of the results in the reply that depend on each signal
}

type recipient struct {
	job    job.ID
	step   job.StepID
	isStep bool
}

func recipientOf(sig service.Signal) recipient {
	if sig.Step == nil {
		return recipient{job: sig.Job}
	}
	return recipient{sig.Job, *sig.Step, true}
}

func (o *signalOutbox) add(sig service.Signal, result int) {
	if o.results == nil {
		o.results = map[recipient][]int{}
	}
	to := recipientOf(sig)
	if o.results[to] == nil {
		o.signals = append(o.signals, sig)
	}
	o.results[to] = append(o.results[to], result)
}

// signal sends the requested signal to the selected jobs that are running. As in Slurm, SIGKILL
// cancels the job instead, whether pending or running. The exception is --batch, which
// kills the script of a running job.
func (c *canceller) signal(ctx context.Context) error {
	number := c.req.Signal
	if number == 0 {
		number = sigkill
	}
	batchOnly := c.req.Batch && slices.ContainsFunc(c.targets, cancelTarget.isRunning)
	if number == sigkill && !batchOnly {
		return c.terminate(ctx)
	}
	const maxSignal = 64 // highest signal number on the nodes
	if number > maxSignal {
		return nil // nothing is delivered, and Slurm reports no error
	}
	if err := c.auditSignal(ctx, number); err != nil {
		return err
	}
	if number == sigkill {
		if err := c.killSteps(ctx); err != nil {
			return err
		}
	}
	for _, target := range c.targets {
		if target.isStep() && number == sigkill {
			continue
		}
		for _, j := range target.target.Records {
			if !j.State.IsActive() {
				if !j.State.HasEnded() && !c.req.Batch {
					c.reply.Jobs[target.index].Fail(refuse(api.CodeNoSuchJob)) // no job that a signal could reach
				}
				continue
			}
			if j.State == job.Suspended {
				c.reply.Jobs[target.index].Fail(refuse(api.CodeTransition)) // a suspended job cannot handle signals
				continue
			}
			if c.req.Batch && target.step == nil && j.Request.Interactive {
				c.reply.Jobs[target.index].Fail(refuse(api.CodeNoScript))
				continue
			}
			sig := service.Signal{Job: j.ID, Attempt: j.Attempt.Number, Number: number, Batch: c.req.Batch, Full: c.req.Full, Step: target.step}
			c.outbox.add(sig, target.index)
		}
	}
	if len(c.outbox.signals) == 0 {
		return nil
	}
	if err := c.markSent(ctx); err != nil {
		return err
	}
	delivered := c.sendSignals(ctx)
	if err := c.recordStopped(ctx, number, delivered); err != nil { // a retry of the request would not get this far
		for _, sig := range delivered {
			c.failSignal(sig, fmt.Errorf("the signal was delivered, but the job's state may not show it: %w", err))
		}
	}
	return nil
}

// killSteps records who cancels the steps among the targets, and adds SIGKILL for their tasks to the outbox. Their srun then
// reports their end.
func (c *canceller) killSteps(ctx context.Context) error {
	return c.r.InBatches(ctx, c.core, len(c.targets), func(b *service.Batch, n int) error {
		if !c.targets[n].isStep() {
			return nil
		}
		return c.killStep(ctx, b, c.targets[n])
	})
}

func (c *canceller) killStep(ctx context.Context, b *service.Batch, target cancelTarget) error {
	for _, j := range target.target.Records {
		if j.State == job.Pending {
			continue // it has no steps yet, and Slurm reports no error
		}
		if !j.State.IsActive() || j.FindStep(*target.step) == nil {
			c.reply.Jobs[target.index].Fail(refuse(api.CodeFinished))
			continue
		}
		if !j.FindStep(*target.step).UserCancelled { // a retry goes on where the last try has stopped
			envelope := state.NewEnvelope(&state.StepCancel{Job: j.ID, Attempt: j.Attempt.Number, Step: *target.step}, c.r.Actor(), state.RequestID{})
			if err := b.Add(ctx, &service.JobTarget{Name: target.target.Name}, envelope, nil); err != nil { // lets sacct show who canceled it
				return err
			}
		}
		c.outbox.add(service.Signal{Job: j.ID, Attempt: j.Attempt.Number, Number: sigkill, Step: target.step}, target.index)
	}
	return nil
}

// markSent commits the request's ID before its signals are sent. It fails if an earlier try has done so: a signal that
// arrives twice may interrupt what the first has started, such as a checkpoint.
func (c *canceller) markSent(ctx context.Context) error {
	e := c.r.NewEnvelope(c.core, &state.AuditEvent{})
	e.RequestID = c.r.CommandID(2) // 0 and 1 are for the termination and the audit record
	result, err := c.r.Propose(ctx, c.core, e)
	if err != nil {
		return err
	}
	if result.Duplicate {
		return api.Errorf(api.ErrState, "the controller's response was lost, so the signal may not have been delivered; check before sending it again")
	}
	return service.ResultError(result)
}

// sendSignals sends the signals of the outbox. It adds failures to the reply, and returns the other signals.
func (c *canceller) sendSignals(ctx context.Context) (delivered []service.Signal) {
	if len(c.outbox.signals) == 0 {
		return nil
	}
	for i, err := range c.core.Signal(ctx, c.outbox.signals...) {
		if err != nil {
			c.failSignal(c.outbox.signals[i], err)
			continue
		}
		delivered = append(delivered, c.outbox.signals[i])
	}
	return delivered
}

func (c *canceller) failSignal(sig service.Signal, err error) {
	for _, i := range c.outbox.results[recipientOf(sig)] {
		c.reply.Jobs[i].Fail(err)
	}
}

// recordStopped updates the Stopped flag of the jobs that were sent the signal, if that is SIGSTOP or SIGCONT.
func (c *canceller) recordStopped(ctx context.Context, number uint8, delivered []service.Signal) error {
	stopped, ok := map[syscall.Signal]job.TriState{syscall.SIGSTOP: job.Yes, syscall.SIGCONT: job.No}[syscall.Signal(number)]
	if !ok {
		return nil
	}
	snap := c.core.Snapshot()
	var targets []state.Target
	for _, sig := range delivered {
		j := snap.Job(sig.Job)
		if sig.Step == nil && j != nil && j.Attempt.Number == sig.Attempt && (stopped == job.Yes || j.Flags&job.Stopped != 0) {
			targets = append(targets, service.TargetOfRecord(j))
		}
	}
	for _, batch := range batchTargets(targets) {
		cmd := &state.Update{Target: batch[0], MoreTargets: batch[1:], Stopped: stopped}
		if _, err := c.r.Propose(ctx, c.core, state.NewEnvelope(cmd, c.r.Actor(), state.RequestID{})); err != nil {
			return err
		}
	}
	return nil
}
