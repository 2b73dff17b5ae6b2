package why

import (
	"testing"

	"muster/api"
	"muster/job"
)

func TestFormat(t *testing.T) {
	noon := job.Time(1_700_000_000_000)
	for _, c := range []struct {
		name string
		r    api.WhyReply
		want string
	}{
		{"running", api.WhyReply{Job: "7", State: job.Running}, "Job 7 is not pending; its state is RUNNING.\n"},
		{"planned", api.WhyReply{
			Job: "8_[0-3]", State: job.Pending, Ahead: 2, Planned: noon, Nodes: "n[1-2]", Zone: "UTC",
			Reasons:     []api.WhyReason{{Reason: job.ReasonPriority, Detail: "jobs ahead of it wait"}, {Reason: job.ReasonResources, Detail: "needs 2 nodes; 1 is free"}},
			Blockers:    []api.WhyBlocker{{Job: 5, Start: noon - 60_000, Nodes: 2}},
			Suggestions: []api.WhySuggestion{{Change: "a limit of 20 minutes (--time)", Start: noon - 120_000}},
		}, `Job 8_[0-3] is pending. Jobs ahead of it in the queue: 2.
  Priority: jobs ahead of it wait
  Resources: needs 2 nodes; 1 is free
It is expected to start at 2023-11-14T22:13:20 on n[1-2].
  ahead: job 5 takes 2 of the nodes it could use, starting at 2023-11-14T22:12:20
It would start sooner with any of these changes:
  a limit of 20 minutes (--time): at 2023-11-14T22:11:20
`},
		{"never", api.WhyReply{Job: "9", State: job.Pending, Reasons: []api.WhyReason{{Reason: job.ReasonJobHeldUser, Detail: "held"}}},
			"Job 9 is pending. Jobs ahead of it in the queue: 0.\n  JobHeldUser: held\nIt has no expected start time.\n"},
	} {
		if got := Format(&c.r); got != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
}
