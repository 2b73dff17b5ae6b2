package query

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

func TestJobStream_ChunksByBytes(t *testing.T) {
	c := newCore(t)
	text := strings.Repeat("x", 200<<10)
	for range 12 {
		c.submit(t, func(n *state.NewJob) { n.Request.SubmitLine = text })
	}
	id := c.submit(t, nil)
	c.start(t, id, job.NoTask, "n1")
	const steps = 30
	for i := range steps {
		step := job.Step{Name: fmt.Sprint(i), CommandLine: text, Nodes: []job.NodeID{c.Snapshot().NodeByName("n1").ID}, Parts: []job.StepPart{{}}}
		created := c.mustApply(t, &state.StepCreate{Job: id, Step: step})
		if i > 0 {
			c.mustApply(t, &state.StepEnd{Job: id, Step: created.Step})
		}
	}
	c.submit(t, nil)

	var list api.JobList
	r := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin}, Call: api.Call{Body: wire.Encode(nil, &api.AcctQuery{Filter: api.JobQuery{Fields: api.JobAll, AnyState: true}})}}
	r.Send = func(b []byte) error {
		if len(b) > chunkBytes+2*len(text) {
			t.Errorf("chunk of %d bytes, want about %d", len(b), chunkBytes)
		}
		return wire.Decode(b, &list)
	}
	if err := serve(t.Context(), c, api.MethodAccounting, r); err != nil || len(list.Jobs) != 14 {
		t.Fatalf("got %d jobs (%v), want 14", len(list.Jobs), err)
	}
	got := list.Jobs[12].Steps
	if len(got) != steps || len(list.Jobs[13].Steps) != 0 {
		t.Fatalf("the last two jobs have %d and %d steps, want %d and 0", len(got), len(list.Jobs[13].Steps), steps)
	}
	for i := range got {
		if got[i].Name != fmt.Sprint(i) || got[i].CommandLine != text {
			t.Errorf("step %d has the name %q and a command line of %d bytes", i, got[i].Name, len(got[i].CommandLine))
		}
	}

	running := c.jobs(t, api.JobQuery{Fields: api.JobSteps, AnyState: true, Jobs: []api.JobRef{{ID: id}}}).Jobs[0].Steps
	if len(running) != 1 || running[0].CommandLine != text {
		t.Errorf("the job listing has %d steps, want the running one", len(running))
	}
}
