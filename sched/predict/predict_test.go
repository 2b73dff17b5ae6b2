package predict

import (
	"cmp"
	"slices"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/probe"
	"muster/state"
)

// UIDs of the test's users.
const ann, bob, newcomer = 1, 2, 3

const origin job.Time = 1_800_000_000_000

// none stands for a job that has no start time.
const none = -1

// testJob is a job that needs the cluster's only CPU.
type testJob struct {
	uid   uint32
	limit job.Minutes
	held  bool
}

// startFirst submits jobs at origin to a cluster with one CPU and starts the first.
func startFirst(t *testing.T, order string, jobs []testJob) *state.Snapshot {
	t.Helper()
	m := state.NewSimMachine(state.New())
	apply := func(commands ...state.Command) {
		for _, r := range m.Apply(origin, commands) {
			if r.Code != state.OK {
				t.Fatal(r.Text)
			}
		}
	}
	apply(&state.Configure{Cluster: settings.Cluster{
		Name:       "test",
		Policy:     partition.Policy{AllocCores: true, Order: order},
		Nodes:      []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 1, ThreadsPerCore: 1, CPUs: 1, MemoryMB: 1}}},
		Partitions: []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}},
	}}, &state.NodeRegister{Name: "n1", BootID: "boot", Journal: "boot"})
	for i, j := range jobs {
		n := state.NewJob{Owner: job.Owner{UID: j.uid}, Request: job.Request{
			Partitions: []string{"main"},
			Size:       job.Size{Tasks: 1, CPUsPerTask: 1, MinCPUs: 1},
			Timing:     job.Timing{Limit: j.limit},
		}}
		if j.held {
			n.Hold = job.HeldByUser
		}
		apply(&state.Submit{Jobs: []state.NewJob{n}})
		if i == 0 {
			snap := m.Snapshot()
			apply(feed.Commands(sched.Schedule(feed.New().Update(snap), origin, sched.Budget{}), snap)...)
		}
	}
	return m.Snapshot()
}

func TestStartByHistory(t *testing.T) {
	history := History{}
	for _, minutes := range []job.Time{500, 8, 12} { // only the last two count
		history.Add(ann, minutes*minute)
	}
	history.Add(bob, 30*minute)

	// The start of the last job is predicted, unless id says otherwise. Times are in minutes after the first job started.
	for _, tt := range []struct {
		name      string
		order     string
		jobs      []testJob
		id        job.ID
		now, want job.Time
	}{
		{name: "mean of the last two", jobs: []testJob{{uid: ann, limit: 60}, {uid: bob, limit: 60}}, want: 10},
		{name: "capped by the limit", jobs: []testJob{{uid: bob, limit: 20}, {uid: ann, limit: 60}}, want: 20},
		{name: "outlived its prediction", jobs: []testJob{{uid: ann, limit: 60}, {uid: bob, limit: 60}}, now: 15, want: 30},
		{name: "outlived and near its limit", jobs: []testJob{{uid: ann, limit: 60}, {uid: bob, limit: 60}}, now: 45, want: 60},
		{name: "no history", jobs: []testJob{{uid: newcomer, limit: 60}, {uid: ann, limit: 60}}, want: 60},
		{name: "no limit", jobs: []testJob{{uid: ann}, {uid: bob}, {uid: ann}}, want: 40},
		{name: "neither limit nor history", jobs: []testJob{{uid: newcomer}, {uid: ann, limit: 60}}, want: none},
		{name: "pending jobs ahead", jobs: []testJob{{uid: ann, limit: 60}, {uid: bob, limit: 60}, {uid: bob, limit: 5}, {uid: ann, limit: 60}}, want: 45},
		{name: "a job behind stays behind", order: partition.OrderBalanced, jobs: []testJob{{uid: ann, limit: 60}, {uid: bob, limit: 60}, {uid: ann, limit: 600}}, id: 2, want: 10},
		{name: "too far back", jobs: slices.Repeat([]testJob{{uid: ann, limit: 60}}, MaxAhead+3), want: none},
		{name: "last to be predicted", jobs: slices.Repeat([]testJob{{uid: ann, limit: 60}}, MaxAhead+2), want: 10 * (MaxAhead + 1)},
		{name: "held", jobs: []testJob{{uid: ann, limit: 60}, {uid: bob, limit: 60, held: true}}, want: none},
	} {
		t.Run(tt.name, func(t *testing.T) {
			v := feed.New().Update(startFirst(t, tt.order, tt.jobs))
			var want job.Time
			if tt.want != none {
				want = origin + tt.want*minute
			}
			if got := startByHistory(&probe.Cache{}, v, history, origin+tt.now*minute, cmp.Or(tt.id, job.ID(len(tt.jobs)))); got != want {
				t.Errorf("likely start is %d, want %d; the first job started at %d", got, want, origin)
			}
		})
	}
}

func TestRunTime(t *testing.T) {
	ran := job.Times{Start: origin, End: origin + 10*minute}
	suspended := ran
	suspended.PreSuspend = minute
	suspended.Suspend = origin + 4*minute
	for _, tt := range []struct {
		name string
		job  job.Job
		want job.Time // 0 if the job does not count
	}{
		{"completed", job.Job{State: job.Completed, Times: ran, Alloc: &job.Allocation{}}, 10 * minute},
		{"suspended for a while", job.Job{State: job.Timeout, Times: suspended, Alloc: &job.Allocation{}}, 7 * minute},
		{"canceled while pending", job.Job{State: job.Cancelled, Times: ran}, 0},
		{"requeued", job.Job{State: job.Cancelled, Flags: job.Requeued, Times: ran, Alloc: &job.Allocation{}}, 0},
		{"preempted", job.Job{State: job.Preempted, Times: ran, Alloc: &job.Allocation{}}, 0},
	} {
		tt.job.Request = &job.Request{}
		if got, ok := RunTime(&tt.job); got != tt.want || ok != (tt.want != 0) {
			t.Errorf("%s: got %d, %t; want %d", tt.name, got, ok, tt.want)
		}
	}
}
