package steps

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
)

// The job started on old, n2 and lost. n1 has replaced old, and lost had no replacement.
func TestLayout_AfterRecovery(t *testing.T) {
	c := newCore(t)
	previous := func(names ...string) (list []api.NodeTaskCount) {
		for _, name := range names {
			list = append(list, api.NodeTaskCount{Node: name, Tasks: 2})
		}
		return list
	}
	for _, tt := range []struct {
		name     string
		req      api.StepRequest
		n1Failed bool
		want     string // layout, reason to wait or error text
	}{
		{"named node is replaced", api.StepRequest{Nodes: []string{"old"}}, false, "n1:[0]/4"},
		{"excluded node is replaced", api.StepRequest{Exclude: []string{"old"}}, false, "n2:[0]/4"},
		{"named node is lost", api.StepRequest{Nodes: []string{"lost"}}, false, api.CodeNodeConfig.Text()},
		{"inherited counts", api.StepRequest{MinNodes: 3, MaxNodes: 3, Tasks: 3, TasksFromEnv: true}, false, "n1:[0]/4 n2:[1]/4"},
		{"explicit task count", api.StepRequest{Tasks: 3}, false, "n1:[0 1]/4 n2:[2]/4"},
		{"more nodes than the job ever had", api.StepRequest{MinNodes: 4}, false, api.CodeNodeConfig.Text()},
		{"restart keeps its node", api.StepRequest{MinNodes: 1, Previous: previous("n2")}, false, "n2:[0 1]/4"},
		{"restart shrinks", api.StepRequest{MinNodes: 3, Tasks: 6, Previous: previous("old", "n2", "lost")}, false, "n1:[0 1]/4 n2:[2 3]/4"},
		{"restart takes another node", api.StepRequest{MinNodes: 2, Previous: previous("n2", "lost")}, false, "n1:[0 1]/4 n2:[2 3]/4"},
		{"restart stays on the named nodes", api.StepRequest{Nodes: []string{"n2", "lost"}, Previous: previous("n2", "lost")}, false, "n2:[0 1]/4"},
		{"full step waits for a vacancy", api.StepRequest{MinNodes: 2}, true, "node n1 has failed and is being replaced"},
		{"small step avoids a vacancy", api.StepRequest{Tasks: 1}, true, "n2:[0]/4"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			j := newRunningJob(c)
			j.Alloc.Generation = 2
			j.Alloc.DroppedNodes = 1
			j.Alloc.DroppedTasks = 1
			j.Alloc.Nodes[0].Replaces = []string{"old"}
			j.Alloc.Nodes[0].Failed = tt.n1Failed
			j.Alloc.Nodes[0].Released = tt.n1Failed
			tt.req.Relative = -1
			l, got, err := layoutStep(c.Snapshot(), j, adaptToRecoveries(j.Alloc, &tt.req))
			if err != nil {
				got = err.Error()
			} else if got == "" {
				got = formatLayout(l)
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestDiagnoseStep_RequiresOwner(t *testing.T) {
	c := newCore(t)
	request := &api.DiagnoseStepRequest{Job: c.RunJob(t, "n1")}
	err := c.Call(t, 1001, api.MethodDiagnoseStep, request, &api.DiagnoseStepReply{})
	if err == nil || !strings.Contains(err.Error(), "denied") {
		t.Errorf("got %v, want a denial", err)
	}
}

func TestStepAction(t *testing.T) {
	for _, tt := range []struct {
		job  job.NodeFailAction
		req  api.StepRequest
		want job.NodeFailAction
	}{
		{job.NodeFailDefault, api.StepRequest{}, job.NodeFailDefault},
		{job.NodeFailDefault, api.StepRequest{AutoResume: job.Yes}, job.NodeFailRestartStep},
		{job.NodeFailRestartStep, api.StepRequest{}, job.NodeFailRestartStep},
		{job.NodeFailRestartStep, api.StepRequest{AutoResume: job.No}, job.NodeFailDefault},
		{job.NodeFailRestartStep, api.StepRequest{Interactive: true}, job.NodeFailDefault},
		{job.NodeFailRestartJob, api.StepRequest{AutoResume: job.Yes}, job.NodeFailDefault},
		{job.NodeFailContinue, api.StepRequest{}, job.NodeFailContinue},
	} {
		j := &job.Job{Request: &job.Request{Recovery: job.RecoveryOptions{OnNodeFail: tt.job}}}
		if got := stepAction(j, &tt.req); got != tt.want {
			t.Errorf("job with %q, request %+v: got %q, want %q", tt.job, tt.req, got, tt.want)
		}
	}
}
