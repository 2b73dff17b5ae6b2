package steps

import (
	"context"
	"testing"

	"muster/api"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// racingCore applies a command just before the first batch.
type racingCore struct {
	*handlertest.Core
	race func()
}

func (c *racingCore) ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	c.race()
	c.race = func() {}
	return c.Core.ProposeAll(ctx, list)
}

func TestUpdateTimeLimit_ChangesAllStepsInFewEntries(t *testing.T) {
	const count, raced = 100, 7
	c := newCore(t)
	id := c.RunJob(t, "n1")
	nodes := []job.NodeID{c.Snapshot().NodeByName("n1").ID}
	for range count {
		c.MustApply(t, &state.StepCreate{Job: id, Step: job.Step{Limit: 10, Overlap: true, Nodes: nodes, Parts: []job.StepPart{{Tasks: 1}}}})
	}
	before := c.Snapshot().Index()
	racing := &racingCore{c, func() { c.MustApply(t, &state.SetStepLimit{Job: id, Step: raced, OldLimit: 10, Limit: 20}) }}
	if err := c.CallOn(t, racing, 0, api.MethodStepLimit, &api.StepLimitRequest{Job: id, All: true, Change: "+", Limit: 5}, &api.ChangeReply{}); err != nil {
		t.Fatal(err)
	}
	if entries := c.Snapshot().Index() - before; entries != 3 {
		t.Errorf("got %d entries, want one each for the concurrent change, the batch and the retry", entries)
	}
	for _, s := range c.Snapshot().Job(id).Attempt.Steps {
		want := job.Minutes(15)
		if s.ID == raced {
			want = 25
		}
		if s.Limit != want {
			t.Errorf("step %d has limit %d, want %d", s.ID, s.Limit, want)
		}
	}
}
