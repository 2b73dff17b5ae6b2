package steps

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/state"
)

func TestCreateStep_LimitsTexts(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.NodeRegister{Name: "n1", BootID: "b", Journal: "j", Address: []string{"n1"}, Port: 1})
	id := c.RunJob(t, "n1")
	long := strings.Repeat("x", maxStepTextLen+1)
	create := func(req api.StepRequest) error {
		req.Job = id
		req.Relative = -1
		req.Overlap = true
		return c.Call(t, 1000, api.MethodStep, &req, &api.StepReply{})
	}
	for i, req := range []api.StepRequest{{Name: long}, {Dist: "cyclic:" + long}, {Stdin: long}, {Stdout: long}, {Stderr: long}, {Host: long},
		{Files: job.StepFiles{Dir: long}}, {Files: job.StepFiles{JobName: long}}} {
		if err := create(req); err == nil || !strings.Contains(err.Error(), "exceeds the limit of") {
			t.Errorf("request %d: got %v, want an error that names the limit", i, err)
		}
	}
	if err := create(api.StepRequest{Name: long[1:], CommandLine: long}); err != nil {
		t.Fatal(err)
	}
	steps := c.Snapshot().Job(id).Attempt.Steps
	if len(steps) != 1 || steps[0].Name != long[1:] || steps[0].CommandLine != long[:maxStepTextLen-3]+"..." {
		t.Errorf("got %d steps, want one with its whole name and a command line that ends in ...", len(steps))
	}
}
