package why

import (
	"strings"
	"testing"

	"muster/job"
)

func TestUnhandledWarning_IsExplainedUntilALaterOneIsHandled(t *testing.T) {
	attempt := func(state job.State, number uint32, d job.Delivery) *job.Job {
		return endedJob(state, func(j *job.Job) {
			j.Request.Recovery.CheckpointSignal = job.Signal{Number: 10, Before: 20}
			j.Attempt.Number = number
			j.Attempt.Delivery = d
		})
	}
	first := attempt(job.Timeout, 0, job.DeliveryUnhandled)
	reader := &Reader{JobID: "7"}
	for want, s := range map[string]*Summary{
		"Its checkpoint warning reached nobody, because Muster found no handler for SIGUSR1": Ended(first, reader),
		"In attempt 1, its checkpoint warning reached nobody":                                Trouble(&Unfinished{Job: attempt(job.Pending, 1, job.DeliveryNone), Earlier: []*job.Job{first}}, reader),
		"Its checkpoint warning reached a handler":                                           Trouble(&Unfinished{Job: attempt(job.Running, 1, job.DeliveryHandled), Earlier: []*job.Job{first}}, reader),
	} {
		evidence, advice := strings.Join(s.Evidence, "\n"), strings.Join(s.NextSteps, "\n")
		if !strings.Contains(evidence, want) || strings.Contains(advice, job.UnhandledRemedy) != strings.Contains(want, "nobody") {
			t.Errorf("got %q and the advice %q, want %q", evidence, advice, want)
		}
	}
}
