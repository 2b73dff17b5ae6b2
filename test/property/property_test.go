package property

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/slurm/opt"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/handlertest"
)

// clusterFile has smaller nodes ahead of those that all jobs fit on. It takes the threads of a
// core of these, the partition's topology, and more lines.
const clusterFile = `
name = "mixed"
[[controller]]
name = "c1"
[[node]]
names = "s[1-2]"
cpus = 4
memory = 2000
[[node]]
names = "t[1-2]"
cpus = 4
memory = 4000
gres = ["gpu:t4:2"]
features = ["slow"]
[[node]]
names = "u1"
cpus = 2
memory = 4000
gres = ["gpu:a100:4"]
[[node]]
names = "a[1-4]"
sockets = 2
cores = 4
threads = %d
memory = 8000
gres = ["gpu:a100:4"]
features = ["fast"]
[[switch]]
name = "small"
topology = "net"
nodes = "s[1-2],t[1-2],u1"
[[switch]]
name = "large"
topology = "net"
nodes = "a[1-4]"
[[switch]]
name = "top"
topology = "net"
switches = "small,large"
[[block]]
name = "b1"
topology = "racks"
nodes = "s2,t[1-2],u1"
[[block]]
name = "b2"
topology = "racks"
nodes = "a[1-4]"
[[topology]]
name = "racks"
block_sizes = [4, 8]
[[partition]]
name = "main"
topology = %q
[[license]]
name = "foo"
total = 4
[policy]
def_mem_per_cpu = 100
%s
`

// site is a controller with its planner, whose nodes are played.
type site struct {
	*handlertest.Core
	t      *testing.T
	feed   *feed.Feed
	memory sched.Cache
	budget sched.Budget
	asked  map[string]options // by the names of the jobs
	// overtaking: later jobs may go ahead, so that not all have a planned start, nor keep it.
	overtaking bool
	toTheLimit bool              // no job ends early
	quickFirst bool              // each minute has a quick plan before the complete one
	oneUser    bool              // alice submits all jobs; else bob does every other
	watch      func(*sched.Plan) // sees each plan before it is committed; may be nil
}

func newSite(t *testing.T, threads uint64, topology, more string) *site {
	core := handlertest.NewFromConfig(t, fmt.Sprintf(clusterFile, threads, topology, more), admit.Methods(), reservations.Methods(), accounts.Methods())
	return &site{Core: core, t: t, feed: feed.New(), asked: map[string]options{}}
}

// eachSite calls f with sites of all sorts, each with random numbers of its own.
func eachSite(t *testing.T, count uint64, more string, f func(*site, *rand.Rand)) {
	if os.Getenv("MUSTER_FULL") != "" {
		count *= 10
	}
	for seed := range count {
		s := newSite(t, 1+seed%2, []string{"", "net", "racks"}[seed%3], more)
		s.budget.GridNodes = int(seed / 6 % 2)
		f(s, rand.New(rand.NewPCG(seed, 120)))
		if t.Failed() {
			t.Fatalf("that was site %d", seed)
		}
	}
}

func parse(o options) (*opt.Options, error) {
	given, _, err := opt.Getopt(o.words(), opt.Flags(opt.Sbatch), true)
	if err != nil {
		return nil, err
	}
	parsed := opt.NewOptions(&opt.Input{Program: opt.Sbatch, Now: time.Unix(0, 0), Dir: "/", UID: 1000})
	if err := parsed.Apply(given, opt.FromCommandLine); err != nil {
		return nil, err
	}
	return parsed, parsed.Finish()
}

// submit submits a job; a heterogeneous one if there are several components.
func (s *site) submit(components ...options) job.ID {
	req := handlertest.MinimalSubmit()
	batch := req.Jobs[0].Request.Batch
	req.Jobs = nil
	for _, o := range components {
		parsed, err := parse(o)
		if err != nil {
			s.t.Errorf("sbatch refuses: %v: %v", o, err)
			return 0
		}
		parsed.Job.Name = fmt.Sprint("j", len(s.asked))
		parsed.Job.Batch = batch
		s.asked[parsed.Job.Name] = o
		req.Jobs = append(req.Jobs, api.SubmitJob{Request: parsed.Job, Array: parsed.Array, Hold: parsed.Hold})
	}
	uid := uint32(1000)
	if !s.oneUser {
		uid += uint32(len(s.asked) % 2)
	}
	var reply api.SubmitReply
	if err := s.Call(s.t, uid, api.MethodSubmit, req, &reply); err != nil {
		s.t.Errorf("not admitted: %v: %q", components, err)
		return 0
	}
	return reply.Jobs[0]
}

func (s *site) optionsOf(id job.ID) options { return s.asked[s.Snapshot().Job(id).Request.Name] }

// commit applies a command, in no time.
func (s *site) commit(c state.Command) {
	s.Time--
	res, _, err := s.Propose(s.t.Context(), state.NewEnvelope(c, state.Actor{}, state.RequestID{}))
	if start, ok := c.(*state.Start); ok && res.Code != state.OK {
		s.t.Errorf("start refused: %v: %s", s.optionsOf(start.Job), res.Text)
	} else if err != nil || res.Code != state.OK {
		s.t.Errorf("%T: %+v, %v", c, res, err)
	}
}

// minute ends what is due at the next full minute, plans, and checks the plan.
func (s *site) minute() {
	s.Time += 60_000 - s.Time%60_000
	for _, j := range slices.Collect(s.Snapshot().AllocatedJobs()) {
		j = s.Snapshot().Job(j.ID) // components end with the first one
		early := !s.toTheLimit && (job.Time(j.ID)+s.Time/60_000)%17 == 0
		ends := j.Cancel != nil || j.State.HasEnded() || j.State == job.Running && (early || j.Times.LimitEnd <= s.Time)
		for i := 0; ends && i < len(j.Alloc.Nodes); i++ {
			n := &j.Alloc.Nodes[i]
			s.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt, Node: n.Name, Ended: n.Node == j.Alloc.BatchNode, Released: true, At: s.Time})
		}
	}
	if s.Time/60_000%2 == 0 {
		s.plan(true)
	}
	if s.quickFirst {
		s.plan(true)
	}
	s.plan(false)
}

func (s *site) plan(quick bool) {
	snap := s.Snapshot()
	s.budget.Quick = quick
	plan := s.memory.Plan(s.feed.Update(snap), s.Time, s.budget)
	s.check(plan)
	if s.watch != nil {
		s.watch(plan)
	}
	for _, c := range feed.Commands(plan, snap) {
		s.commit(c)
	}
	if c := feed.Promises(plan, snap); c != nil {
		s.commit(c)
	}
}

func (s *site) check(plan *sched.Plan) {
	for _, start := range plan.Starts {
		if name := s.optionsOf(start.Job).unmet(&start.Alloc); name != "" {
			s.t.Errorf("unmet %s: %v: %+v", name, s.optionsOf(start.Job), start.Alloc.Nodes)
		}
	}
	if s.overtaking {
		return
	}
	for _, v := range plan.Diagnoses {
		if v.Planned == 0 {
			s.t.Errorf("no planned start: %v: %+v", s.optionsOf(v.Job), v.Reasons)
		}
	}
	for _, d := range plan.Delays {
		s.t.Errorf("promise broken: %v: %s", s.optionsOf(d.Job), d.Cause)
	}
}

func TestWhatFitsStartsAtOnce(t *testing.T) {
	eachSite(t, 600, "", func(s *site, r *rand.Rand) {
		for _, node := range []string{"t1", "u1", "a1"} { // what is left of these is of use to some jobs only
			if r.IntN(2) == 0 {
				s.submit(options{"nodelist=" + node: 0, "gres=gpu:": 1 + r.IntN(2), "cpus-per-task": 1 + r.IntN(2), "mem": 1 + r.IntN(4000), "time": 60})
			}
		}
		o := randomOptions(r)
		s.submit(o)
		s.minute()
		if s.Snapshot().PendingCount() > 0 {
			t.Errorf("has to wait: %v: topology %q, %d others", o, s.Snapshot().Partition("main").Topology, len(s.asked)-1)
		}
	})
}

// How many nodes these take follows from their tasks, their GPUs or a range.
func TestJobsWithoutANodeCountKeepToOneSwitch(t *testing.T) {
	for want, o := range map[string]options{
		"a1 a2 a3":    {"ntasks": 20},
		"a1 a2":       {"gpus=a100:": 8},
		"a1 a2 a3 a4": {"nodes=1-": 4, "gres=gpu:a100:": 1},
	} {
		s := newSite(t, 1, "net", "")
		s.submit(o)
		s.minute()
		var got []string
		for j := range s.Snapshot().AllocatedJobs() {
			for _, n := range j.Alloc.Nodes {
				got = append(got, n.Name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%v runs on %v, want %s", o, got, want)
		}
	}
}
