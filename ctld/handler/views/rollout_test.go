package views

import (
	"fmt"
	"strings"
	"testing"

	"muster/api/pages"
	"muster/internal/version"
	"muster/state"
)

func TestRollout_ShowsWhatItWaitsForToThoseWhoMaySeeIt(t *testing.T) {
	c := newNodeCore(t, nodeTestConfig+"[policy]\nprivate_data = ['jobs']\n[[partition]]\nname = 'debug'\nnodes = 'ALL'\ndefault = true")
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	want := func(user, text string) {
		t.Helper()
		r, err := showRollout(t.Context(), c, requestAs(user), nil)
		if err != nil {
			t.Fatal(err)
		}
		lines := []string{r.State + r.Program}
		for _, g := range r.Groups {
			lines = append(lines, fmt.Sprint(g.Nodes, " ", g.Phase, " ", g.JobIDs, " ", g.Detail))
		}
		if got := strings.Join(lines, "|"); got != text {
			t.Errorf("%s sees %q, want %q", user, got, text)
		}
	}
	want("bob", "none")
	id := c.RunJob(t, "a10")
	c.MustApply(t, &state.UpdateNodes{Names: []string{"a9"}, State: "DRAIN", Reason: new("fan")})
	c.MustApply(t, &state.ChangeRollout{Action: state.StartRollout, Names: []string{"a9", "a10"}, MaxConcurrent: 2, Program: "/update"})
	c.MustApply(t, &state.AdvanceRollout{})
	const rest = "; the last time limit ends in 10 minutes|a9 queued [] out of service: fan"
	want("alice", "running|a10 draining [1] waits for job 1"+rest)
	want("bob", "running|a10 draining [] waits for 1 job"+rest)

	c.MustApply(t, &state.AttemptReport{Job: id, Node: "a10", Ended: true, Released: true})
	c.MustApply(t, &state.AdvanceRollout{})
	c.MustApply(t, &state.AdvanceRollout{Node: "a10", Since: c.Snapshot().Rollout().Nodes[1].Since, Error: "secret"})
	want("root", "stopped/update|a10 failed [] the program failed: secret|a9 queued [] out of service: fan")
	want("bob", "stopped|a10 failed [] the program failed|a9 queued [] out of service: fan")

	if mustListNodes(t, c, "bob", pages.NodeMapQuery{}).Rollout == nil {
		t.Error("the page of nodes lacks the stopped update")
	}
	c.MustApply(t, &state.ChangeRollout{Action: state.CancelRollout})
	if mustListNodes(t, c, "bob", pages.NodeMapQuery{}).Rollout != nil {
		t.Error("the page of nodes shows an update that has ended")
	}
}
