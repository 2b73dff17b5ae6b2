package admit

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// newScriptCore returns a controller with the given job submit script. admit says whether jobs are
// accepted when the script fails.
func newScriptCore(t *testing.T, admit bool, text string) *handlertest.Core {
	t.Helper()
	c := newAccountingCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.JobSubmit = settings.JobSubmitScript{Source: text, MaxSteps: 10_000, FailOpen: admit}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	return c
}

const testSubmitScript = `
def job(j):
    if j.name == "mine":
        refuse("nobody mines here")
    if j.time_limit == UNLIMITED:
        j.time_limit = 60
        note("an hour, since no limit was named")
    if "python" in j.script:
        j.comment = "python"
    if j.update and j.comment == "urgent":
        refuse("not urgent")
    if j.time_limit > 600:
        j.partitions = ["one"]
`

func TestSubmitScript_AtSubmit(t *testing.T) {
	c := newScriptCore(t, false, testSubmitScript)
	reply := new(api.SubmitReply)
	req := &api.SubmitRequest{Script: []byte("#!/bin/sh\npython x.py\n"), Jobs: []api.SubmitJob{{Request: job.Request{Name: "a", Size: job.Size{MinNodes: 1}, Batch: job.Batch{WorkDir: "/"}}}}}
	if err := c.Call(t, 1000, api.MethodSubmit, req, reply); err != nil {
		t.Fatal(err)
	}
	j := c.Snapshot().Job(reply.Jobs[0])
	if j.Request.Timing.Limit != 60 || j.Request.Comment != "python" || !slices.Contains(reply.Messages, "an hour, since no limit was named") {
		t.Errorf("limit %d, comment %q, messages %q", j.Request.Timing.Limit, j.Request.Comment, reply.Messages)
	}
	_, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Name = "mine" })
	if e, ok := err.(*api.Error); !ok || e.Kind != api.ErrDenied || e.Text != "nobody mines here" {
		t.Errorf("got error %v, want the script's rejection", err)
	}
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Timing.Limit = 700 })
	if err != nil || !slices.Equal(c.Snapshot().Job(id).Request.Partitions, []string{"one"}) {
		t.Errorf("a long job: %v, partitions %v", err, c.Snapshot().Job(id).Request.Partitions)
	}
}

// The script also runs on updates, so a job cannot be changed into one that it would reject.
func TestSubmitScript_AtUpdate(t *testing.T) {
	c := newScriptCore(t, false, testSubmitScript)
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
		j.Request.Timing.Limit = 30
		j.Hold = true
	})
	if err != nil {
		t.Fatal(err)
	}
	if text := updateField(t, c, 1000, id, "Comment", "urgent"); !strings.Contains(text, "not urgent") {
		t.Errorf("got failure %q", text)
	}
	if text := updateField(t, c, 1000, id, "TimeLimit", "700"); text != "" || !slices.Equal(c.Snapshot().Job(id).Request.Partitions, []string{"one"}) {
		t.Errorf("got failure %q, partitions %v", text, c.Snapshot().Job(id).Request.Partitions)
	}
	if text := updateField(t, c, 0, id, "Comment", "urgent"); text != "" {
		t.Errorf("root was refused: %q", text)
	}
}

func TestSubmitScript_Failure(t *testing.T) {
	const loops = "def job(j):\n    while True: pass\n"
	if _, err := newScriptCore(t, false, loops).Submit(t, 1000, nil); err == nil || !strings.Contains(err.Error(), "job submit script failed") {
		t.Errorf("reject on failure: %v", err)
	}
	c := newScriptCore(t, true, loops)
	if id, err := c.Submit(t, 1000, nil); err != nil || c.Snapshot().Job(id) == nil {
		t.Errorf("admit on failure: %v", err)
	}
}
