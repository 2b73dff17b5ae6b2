package why

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
)

func TestFormat(t *testing.T) {
	const (
		now    = job.Time(1_700_000_000_000) // 2023-11-14T22:13:20 UTC
		minute = 60_000
		hour   = 60 * minute
	)
	for _, c := range []struct {
		name  string
		reply api.WhyReply
		want  string // between the summary and the next steps
	}{
		{
			name: "planned",
			reply: api.WhyReply{
				Reasons: []api.WhyReason{{Reason: job.ReasonResources, Detail: "needs 2 nodes"}},
				Blockers: []api.WhyBlocker{
					{Job: "4_1", Running: true, Nodes: "n1", End: now + hour},
					{Job: "5", Nodes: "n[1-2]", Start: now + hour, End: now + 90*minute},
				},
				MoreBlockers: 1,
				Planned:      now + 90*minute,
				Nodes:        "n[1-2]",
				Postponed:    "job 5 went ahead",
				Suggestions:  []api.WhySuggestion{{Change: "1 node", Start: now}, {Change: "partition big", Start: now + 20*minute}},
			},
			want: `  Resources: needs 2 nodes
It is waiting for:
  job 4_1, running on n1 until 2023-11-14T23:13:20
  job 5, ahead in the queue, planned on n[1-2] from 2023-11-14T23:13:20 until 2023-11-14T23:43:20
  and 1 other job
It is planned to start at 2023-11-14T23:43:20 at the latest (in 1 hour 30 minutes), on n[1-2].
Its planned start was postponed: job 5 went ahead.
It would start sooner with any of these changes:
  1 node: now
  partition big: in 20 minutes
`,
		},
		{
			name: "no time limits",
			reply: api.WhyReply{
				Blockers:  []api.WhyBlocker{{Job: "1", Running: true, Nodes: "n1"}, {Job: "2", Nodes: "n[1-2]"}, {Job: "3", Running: true, Holds: "8 GPUs of the limit"}},
				Unplanned: "job 1 has no time limit",
			},
			want: `It is waiting for:
  job 1, running on n1 with no time limit
  job 2, ahead in the queue, for which n[1-2] will be kept free
  job 3, which holds 8 GPUs of the limit with no time limit
It has no planned start: job 1 has no time limit.
`,
		},
		{
			name:  "begin time",
			reply: api.WhyReply{NotBefore: now + 49*hour + 10*minute},
			want:  "It cannot start before 2023-11-16T23:23:20 (in 2 days 1 hour), and has no planned start until then.\n",
		},
		{
			name:  "never",
			reply: api.WhyReply{Never: true, Suggestions: []api.WhySuggestion{{Change: "2 nodes", Start: now}}},
			want: `It can never start as requested. Change it with scontrol update, cancel it, or ask an administrator.
It could start with any of these changes:
  2 nodes: now
`,
		},
		{
			name:  "preempted by a private job",
			reply: api.WhyReply{Preemption: &api.WhyPreemption{At: now, By: "another job"}, MoreBlockers: 2},
			want:  "It was preempted at 2023-11-14T22:13:20 for another job.\nIt is waiting for 2 other jobs.\nIt has no planned start.\n",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.reply.Job = "8"
			c.reply.State = job.Pending
			c.reply.Now = now
			_, got, _ := strings.Cut(Format(&c.reply), "  Jobs ahead of it in the queue: 0.\n")
			if got, _, _ = strings.Cut(got, "What to do:\n"); got != c.want {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

func TestFormat_NotPending(t *testing.T) {
	const want = "Job 7 is not pending; its state is RUNNING.\n"
	if got := Format(&api.WhyReply{Job: "7", State: job.Running}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDescribeWait(t *testing.T) {
	const minute = 60_000
	for want, wait := range map[string]job.WaitRange{
		"within 1 minute":          {Max: 1},
		"in 10 minutes to 2 hours": {Min: 10 * minute, Max: 120 * minute},
		"in about 1 hour":          {Min: 60 * minute, Max: 60 * minute},
	} {
		if got := describeWait(wait); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
