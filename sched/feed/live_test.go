package feed

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/state"
)

// live models a busy small cluster: many short pending jobs, some of which finish or arrive
// between cycles.
type live struct {
	b     testing.TB
	m     *state.Machine
	index uint64
	now   job.Time
}

func (l *live) do(list ...state.Command) []state.Result {
	l.b.Helper()
	l.index++
	e := &state.Entry{Now: l.now}
	for _, c := range list {
		e.Commands = append(e.Commands, state.NewEnvelope(c, state.Actor{User: "root"}, state.RequestID{}))
	}
	res, err := l.m.Apply(l.index, e)
	if err != nil {
		l.b.Fatal(err)
	}
	for i := range res {
		if res[i].Code != state.OK {
			l.b.Fatalf("%T: %+v", list[i], res[i])
		}
	}
	return res
}

func newLive(b testing.TB) *live {
	l := &live{b: b, m: state.New(), now: 1_700_000_000_000}
	conf := settings.Cluster{Name: "test", Partitions: []partition.Partition{{Name: "main", NodeList: "ALL"}},
		Limits: settings.Limits{MaxJobs: 100_000, MaxArraySize: 1_000_001},
		Policy: partition.Policy{AllocCores: true, TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 1}}}
	for i := range 4 {
		conf.Nodes = append(conf.Nodes, partition.Node{Name: fmt.Sprintf("n%d", i+1),
			Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 16, ThreadsPerCore: 1, CPUs: 16, MemoryMB: 64_000}})
	}
	l.do(&state.Configure{Cluster: conf})
	for _, n := range conf.Nodes {
		l.do(&state.NodeRegister{Name: n.Name, BootID: "boot", Journal: n.Name, Found: n.Declared})
	}
	return l
}

// submit submits n jobs, or one array of n tasks.
func (l *live) submit(n int, array bool) {
	one := state.NewJob{Owner: job.Owner{UID: 1000, User: "alice"}, Account: "phys", Priority: 1000,
		Request: job.Request{Name: "j", Partitions: []string{"main"}, Timing: job.Timing{Limit: 10}}}
	if array {
		one.Tasks = taskset.Range(0, n)
		l.do(&state.Submit{Jobs: []state.NewJob{one}})
		return
	}
	l.queue(n, one)
}

// queue submits n identical jobs.
func (l *live) queue(n int, one state.NewJob) {
	list := make([]state.Command, n)
	for i := range list {
		list[i] = &state.Submit{Jobs: []state.NewJob{one}}
	}
	l.do(list...)
}

// BenchmarkLive measures the view update, scheduling cycle and command conversion per started job,
// on four nodes with 64 cores in total and 3,000 pending jobs or array tasks. Cycles run every 20
// ms and are quick except every 500 ms, or are all full. Applying commands is excluded.
func BenchmarkLive(b *testing.B) {
	for _, c := range []struct {
		name            string
		array, complete bool
	}{{"jobs", false, false}, {"array", true, false}, {"jobs-complete", false, true}} {
		b.Run(c.name, func(b *testing.B) {
			array := c.array
			l := newLive(b)
			l.submit(3000, array)
			f := New()
			m := &sched.Cache{}
			done := 0
			full := job.Time(0)
			used := time.Duration(0)
			b.ReportAllocs()
			b.ResetTimer()
			for done < b.N {
				before := cpuTime()
				quick := l.now-full < 500 && !c.complete
				if !quick {
					full = l.now
				}
				plan := m.Schedule(f.Update(l.m.Snapshot()), l.now, sched.Budget{Steps: 2_000_000, Planned: state.MaxPromises, Quick: quick})
				list := Commands(plan, l.m.Snapshot())
				if change := Promises(plan, l.m.Snapshot()); change != nil {
					list = append(list, change)
				}
				used += cpuTime() - before
				b.StopTimer()
				l.now += 20
				l.do(list...)
				l.finish(plan.Starts)
				if !array {
					l.submit(len(plan.Starts), false)
				} else if done%2000 < 64 {
					l.submit(2000, true)
				}
				done += len(plan.Starts)
				b.StartTimer()
			}
			b.ReportMetric(float64(used.Nanoseconds())/float64(done), "cpu-ns/op")
		})
	}
}

// BenchmarkHeld measures the view update and a quick or full cycle with 20,000 held jobs and
// twelve more before each cycle.
func BenchmarkHeld(b *testing.B) {
	held := state.NewJob{Owner: job.Owner{UID: 1000, User: "alice"}, Account: "phys", Hold: job.HeldByUser,
		Request: job.Request{Name: "j", Partitions: []string{"main"}, Timing: job.Timing{Limit: 10}}}
	for _, quick := range []bool{true, false} {
		b.Run(map[bool]string{true: "quick", false: "complete"}[quick], func(b *testing.B) {
			l := newLive(b)
			f := New()
			m := &sched.Cache{}
			l.queue(20_000, held)
			m.Schedule(f.Update(l.m.Snapshot()), l.now, sched.Budget{Planned: state.MaxPromises})
			used := time.Duration(0)
			for range b.N {
				l.queue(12, held)
				before := cpuTime()
				m.Schedule(f.Update(l.m.Snapshot()), l.now, sched.Budget{Planned: state.MaxPromises, Quick: quick})
				used += cpuTime() - before
			}
			b.ReportMetric(float64(used.Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// finish completes the jobs that have just started.
func (l *live) finish(starts []sched.Start) {
	var list []state.Command
	for j := range l.m.Snapshot().AllocatedJobs() {
		for k := range j.Alloc.Nodes {
			s := &j.Alloc.Nodes[k]
			rep := state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: s.Name, BootID: "boot", At: l.now}
			ended, released := rep, rep
			ended.Ended = s.Node == j.Alloc.BatchNode
			released.Released = true
			list = append(list, &ended, &released)
		}
	}
	if len(list) != 2*len(starts) {
		l.b.Fatalf("%d reports of %d starts", len(list), len(starts))
	}
	l.do(list...)
}
