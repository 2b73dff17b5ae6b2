package queue

import (
	"fmt"
	"strings"
	"testing"

	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched/limits"
	"muster/sched/priority"
	"muster/sched/view"
)

// agedJob is a job, or an array of tasks, that was submitted some hours ago. It runs if it has started.
type agedJob struct {
	user         string
	cpus, tasks  int
	hours        job.Time
	startedHours job.Time // ago, plus one; 0 if the job is pending
}

// newSeniorityView returns a cluster of 16 CPUs in which user "heavy" is always last in turn.
func newSeniorityView(jobs []agedJob) *view.View {
	v := newTurnsView(heldBy{"heavy": 1 << 20}, nil)
	v.Nodes = v.Nodes[:1]
	host := *v.Nodes[0].Host
	host.Node = &partition.Node{ID: 1, Declared: partition.Hardware{CPUs: 16}}
	v.Nodes[0] = view.Node{Host: &host}
	for i := range v.Partitions {
		v.Partitions[i].Nodes = []int{0}
	}
	subjects := map[string]*limits.Subject{}
	for i, d := range jobs {
		if subjects[d.user] == nil {
			subjects[d.user] = &limits.Subject{Number: len(subjects) + 1, User: d.user}
		}
		request := *testJob{}.pending(1).Class.Request
		request.Size = job.Size{MinCPUs: uint32(d.cpus)}
		since := testNow - d.hours*hour
		j := &job.Job{ID: job.ID(i + 1), State: job.Pending, Request: &request, Priority: 1, Times: job.Times{Submit: since, Eligible: since}}
		if d.startedHours > 0 {
			j.Times.Start = testNow - (d.startedHours-1)*hour
			j.Alloc = &job.Allocation{Billing: uint64(d.cpus), Nodes: []job.Share{{Node: 1}}}
			v.Nodes[0].Allocs = append(v.Nodes[0].Allocs, view.NodeAlloc{Subject: uint32(subjects[d.user].Number), Record: j, Share: &j.Alloc.Nodes[0]})
			continue
		}
		if d.tasks > 0 {
			j.Array.JobID, j.Array.Pending = j.ID, taskset.Range(0, d.tasks)
		}
		info := view.NewJobInfo(j, subjects[d.user])
		v.Pending = append(v.Pending, view.NewPendingJob(j, &view.Class{Request: &request}, &info))
	}
	return v
}

func TestSeniority(t *testing.T) {
	sweep := agedJob{user: "heavy", cpus: 1, tasks: 100, hours: 100}
	runs := func(user string, cpus int) agedJob {
		return agedJob{user: user, cpus: cpus, hours: 100, startedHours: 1}
	}
	for name, c := range map[string]struct {
		jobs []agedJob
		want string // job IDs, with the tasks of each entry but an array's last
	}{
		"a job keeps its turn for two days": {
			[]agedJob{{user: "heavy", cpus: 8, hours: 47}, {user: "a", cpus: 1}}, "2 1"},
		"then it goes first": {
			[]agedJob{{user: "heavy", cpus: 8, hours: 49}, {user: "a", cpus: 1}}, "1 2"},
		"the oldest goes first": {
			[]agedJob{{user: "heavy", cpus: 8, hours: 60}, {user: "b", cpus: 8, hours: 50}, {user: "a", cpus: 1}}, "1 2 3"},
		"later jobs of its user do not count as service": {
			[]agedJob{{user: "heavy", cpus: 8, hours: 49}, {user: "a", cpus: 1}, {user: "heavy", cpus: 8, hours: 3, startedHours: 1}}, "1 2"},
		"nor does a job that has run for days": {
			[]agedJob{{user: "heavy", cpus: 8, hours: 49}, {user: "a", cpus: 1}, {user: "heavy", cpus: 8, hours: 200, startedHours: 200}}, "1 2"},
		"a running sweep yields": {
			[]agedJob{sweep, {user: "a", cpus: 1}, runs("heavy", 16)}, "2 1"},
		"also while it drains for a wide job": {
			[]agedJob{sweep, {user: "a", cpus: 16}, runs("heavy", 3)}, "2 1"},
		"and when that is complete": {
			[]agedJob{sweep, {user: "a", cpus: 16}}, "2 1"},
		"a sweep that has nothing gets one task": {
			[]agedJob{sweep, {user: "a", cpus: 1}, runs("b", 16)}, "1x1 2 1"},
		"sweeps that have the cluster together yield together": {
			[]agedJob{sweep, {user: "b", cpus: 1, tasks: 100, hours: 100}, {user: "a", cpus: 16}, runs("heavy", 8), runs("b", 8)}, "2x1 3 2 1"},
		"and as many as a wider job in turn needs": {
			[]agedJob{sweep, {user: "a", cpus: 8}, runs("heavy", 4), runs("b", 12)}, "1x4 2 1"},
		"which does not hold up a user who has nothing": {
			[]agedJob{sweep, {user: "a", cpus: 8, hours: 1}, {user: "c", cpus: 1}, runs("heavy", 4), runs("b", 12)}, "3 1x4 2 1"},
	} {
		v := newSeniorityView(c.jobs)
		var got []string
		isSplit := map[job.ID]bool{}
		for _, e := range NewBuilder(v).Build(v, testNow) {
			id := v.Pending[e.Index].Summary.ID
			got = append(got, strings.TrimSuffix(fmt.Sprintf("%dx%d", id, e.Tasks), "x0"))
			if isSplit[id] = isSplit[id] || e.Tasks > 0; isSplit[id] && !e.Repeated {
				t.Errorf("%s: job %d has several entries, but one is not marked as repeated", name, id)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: queue %v, want %s", name, got, c.want)
		}
	}
}

func TestSeniority_WakesTheSchedulerUntilAllJobsAreSenior(t *testing.T) {
	for hours, want := range map[job.Time]job.Time{40: priority.NextAging(testNow), 50: 0} {
		v := newSeniorityView([]agedJob{{user: "heavy", cpus: 8, hours: hours}, {user: "a", cpus: 8, hours: hours}})
		b := NewBuilder(v)
		if b.Build(v, testNow); b.NextChange(testNow) != want {
			t.Errorf("after %d hours, the order changes at %d, want %d", hours, b.NextChange(testNow), want)
		}
	}
}

func BenchmarkSeniority(b *testing.B) {
	jobs := make([]userJob, 100_000)
	for i := range jobs {
		jobs[i].user = fmt.Sprint("u", i%500)
	}
	v := newTurnsView(nil, jobs)
	for _, wait := range []job.Time{0, 2 * priority.SeniorWait} {
		b.Run(fmt.Sprint(wait/hour, "h"), func(b *testing.B) {
			builder := NewBuilder(v)
			for b.Loop() {
				builder.Build(v, testNow+wait)
			}
		})
	}
}
