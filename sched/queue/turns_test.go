package queue

import (
	"fmt"
	"iter"
	"strings"
	"testing"

	"muster/accounting"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched/limits"
	"muster/sched/view"
)

// heldBy is an accounting.TurnSource without past usage. It holds the billing of each user's running jobs.
type heldBy map[string]uint64

// Usage implements accounting.TurnSource.
func (heldBy) Usage(_, _, _, _ string) *accounting.Usage { return &accounting.Usage{} }

// SubtreeUsage implements accounting.TurnSource.
func (heldBy) SubtreeUsage(string) *accounting.Usage { return &accounting.Usage{} }

// Usages implements accounting.TurnSource.
func (heldBy) Usages() iter.Seq[*accounting.Usage] { return func(func(*accounting.Usage) bool) {} }

// UsersInUse implements accounting.TurnSource.
func (h heldBy) UsersInUse() iter.Seq2[accounting.UsageKey, *accounting.InUse] {
	return func(yield func(accounting.UsageKey, *accounting.InUse) bool) {
		for user, billing := range h {
			if !yield(accounting.UsageKey{User: user}, &accounting.InUse{Billing: billing}) {
				return
			}
		}
	}
}

// userJob is a job with a billing of 1, or an array of such tasks.
type userJob struct {
	user     string
	tasks    int
	throttle uint32
	isLater  bool // it is not eligible yet
}

func newTurnsView(held heldBy, jobs []userJob) *view.View {
	v := newTestView(partition.OrderBalanced, 2)
	v.Policy.Priority.TakeTurns = true
	v.Registry = accounting.NewRegistry()
	v.Usage = held
	class := testJob{}.pending(1).Class
	subjects := map[string]*limits.Subject{}
	for i, d := range jobs {
		j := &job.Job{ID: job.ID(i + 1), State: job.Pending, Request: class.Request, Priority: 1, Times: job.Times{Eligible: testNow}}
		if d.isLater {
			j.Times.Eligible += hour
		}
		if d.tasks > 0 {
			j.Array.JobID, j.Array.Throttle, j.Array.Pending = j.ID, d.throttle, taskset.Range(0, d.tasks)
		}
		if subjects[d.user] == nil {
			subjects[d.user] = &limits.Subject{Number: len(subjects) + 1, User: d.user}
		}
		info := view.NewJobInfo(j, subjects[d.user])
		v.Pending = append(v.Pending, view.NewPendingJob(j, class, &info))
	}
	return v
}

func TestTakeTurns(t *testing.T) {
	for name, c := range map[string]struct {
		held heldBy
		jobs []userJob
		want string // job IDs, with the tasks of each entry but an array's last
	}{
		"a lone user keeps one entry":   {heldBy{"a": 9}, []userJob{{user: "a", tasks: 100}, {user: "a"}}, "1 2"},
		"a newcomer passes a sweep":     {heldBy{"a": 9}, []userJob{{user: "a", tasks: 100}, {user: "b"}}, "2 1"},
		"jobs alternate":                {nil, []userJob{{user: "a"}, {user: "a"}, {user: "b"}, {user: "b"}}, "1 3 2 4"},
		"tasks alternate once level":    {heldBy{"a": 2}, []userJob{{user: "a", tasks: 2}, {user: "b", tasks: 5}}, "2x2 1x1 2x1 1 2"},
		"throttled tasks cost no turn":  {heldBy{"b": 2}, []userJob{{user: "a", tasks: 100, throttle: 1}, {user: "a"}, {user: "b"}}, "1 2 3"},
		"ineligible tasks cost no turn": {heldBy{"b": 1}, []userJob{{user: "a", tasks: 100, isLater: true}, {user: "a"}, {user: "b"}}, "1 2 3"},
	} {
		v := newTurnsView(c.held, c.jobs)
		builder := NewBuilder(v)
		for range 2 { // the second queue reuses the buffers
			var got []string
			for _, e := range builder.Build(v, testNow) {
				got = append(got, strings.TrimSuffix(fmt.Sprintf("%dx%d", e.Index+1, e.Tasks), "x0"))
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%s: queue %v, want %s", name, got, c.want)
			}
		}
	}
}

func TestTakeTurns_BoundsTheEntriesOfArrays(t *testing.T) {
	const users = 200
	var jobs []userJob
	for i := range users {
		jobs = append(jobs, userJob{user: fmt.Sprint("u", i), tasks: 1000})
	}
	v := newTurnsView(nil, jobs)
	entries := NewBuilder(v).Build(v, testNow)
	ended := map[int32]bool{}
	for _, e := range entries {
		if ended[e.Index] {
			t.Fatalf("array %d has an entry behind its last", e.Index)
		}
		ended[e.Index] = e.Tasks == 0
	}
	for index, hasEnded := range ended {
		if !hasEnded {
			t.Errorf("array %d has no last entry", index)
		}
	}
	if len(ended) != users || len(entries) > 2*users+maxSplits {
		t.Errorf("%d entries for %d of %d arrays", len(entries), len(ended), users)
	}
}

func BenchmarkTakeTurns(b *testing.B) {
	jobs := make([]userJob, 100_000)
	held := heldBy{}
	for i := range jobs {
		jobs[i].user = fmt.Sprint("u", i%500)
		held[jobs[i].user] = uint64(i % 500)
	}
	v := newTurnsView(held, jobs)
	for _, takeTurns := range []bool{false, true} {
		b.Run(fmt.Sprint(takeTurns), func(b *testing.B) {
			v.Policy.Priority.TakeTurns = takeTurns
			builder := NewBuilder(v)
			for b.Loop() {
				builder.Build(v, testNow)
			}
		})
	}
}
