package property

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/ctld/leader/reservation"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/queue"
	"muster/state"
	"muster/test/framework/handlertest"
)

// searchNodeConfig is a format string for one node. Its arguments are the node's number, the cores
// per socket, the GPUs and additional GRES.
const searchNodeConfig = `
[[node]]
names = "n%d"
sockets = 2
cores = %d
memory = 8000
gres = ["gpu:%d"%s]
`

// searchConfig is a cluster.toml format string. Its arguments are the nodes, extra partition lines,
// and extra lines that start in [policy].
const searchConfig = `%s
[[license]]
name = "foo"
total = 4
[[partition]]
name = "main"
%s
[policy]
def_mem_per_cpu = 100
%s
`

// scenario describes a cluster configuration and a kind of workload for a simulation.
type scenario struct {
	conf, partition, gres string   // see searchConfig
	sacctmgr              []string // sacctmgr commands
	// Fields of reservations r0, r1, ...; HALF, THIRD and CORES scale with the node count.
	reservations []string
	limit        string // see enforceLimit
	// Two jobs in three get one of these; SOON expands to a time, EARLIER to a job ID.
	options  []string
	blocks   bool // see blockConfig
	switches bool // see switchConfig
	hetero   bool // one job in three has a second component
	reorder  bool // priorities are randomly changed and swapped
	uneven   bool // nodes have 8 to 16 cores and 4 to 8 GPUs instead of 8 and 4
}

// simulation is one event-driven run of a scenario, with the state of its oracles.
type simulation struct {
	*testCluster
	scenario
	random              *rand.Rand
	nodes               int
	begin               job.Time
	ids                 []job.ID
	victimEnd           map[job.ID]job.Time // when each preempted job ends
	preemptorDeadline   map[job.ID]job.Time // when each preemptor must have started
	idleCycles          map[job.ID]int      // cycles each job has been pending although it fits
	missedPreemptCycles map[job.ID]int      // cycles each job has been pending although it could preempt
	trace               bool
	head                job.ID   // job at the head of the queue
	headDeadline        job.Time // when head must have started
	lastReplacement     job.Time // when a reservation's nodes were last replaced
}

// runParams holds the size and seed of a simulation. Odd seeds use the grid search; seeds of 2 or
// 3 modulo 4 also run quick cycles.
type runParams struct{ nodes, jobs, seed int }

// TestSearch searches for scheduler bugs by simulating random queues under the oracles in
// oracles_test.go. By default it repeats only the runs that have found a bug before.
// MUSTER_SEARCH="NODES JOBS FIRST LAST" selects a size and a range of seeds instead; a single seed
// is traced.
func TestSearch(t *testing.T) {
	nodes := 4
	jobs := 24
	first := 0
	last := -1
	regressions := regressionRuns()
	if text := os.Getenv("MUSTER_SEARCH"); text != "" {
		if _, err := fmt.Sscan(text, &nodes, &jobs, &first, &last); err != nil {
			t.Fatalf("MUSTER_SEARCH takes four numbers: %v", err)
		}
		regressions = nil
	} else if os.Getenv("MUSTER_FULL") != "" {
		last = 39
	}
	for name, c := range scenarios() {
		runs := regressions[name]
		for seed := first; seed <= last; seed++ {
			runs = append(runs, runParams{nodes, jobs, seed})
		}
		for _, r := range runs {
			t.Run(fmt.Sprint(name, "/", r.seed), func(t *testing.T) {
				s := newSimulation(t, c, r.nodes, r.seed)
				s.trace = first == last
				s.run(r.jobs)
			})
		}
	}
}

// nodeConfig returns the cluster.toml lines for the nodes.
func (c *scenario) nodeConfig(nodes, seed int) string {
	r := rand.New(rand.NewPCG(uint64(seed), 5))
	var text strings.Builder
	for n := 1; n <= nodes; n++ {
		cores := 4
		gpus := 4
		if c.uneven {
			cores += 2 * r.IntN(3)
			gpus += 2 * r.IntN(3)
		}
		fmt.Fprintf(&text, searchNodeConfig, n, cores, gpus, c.gres)
	}
	return text.String()
}

func newSimulation(t *testing.T, c scenario, nodes, seed int) *simulation {
	if c.blocks {
		c.partition = `topology = "racks"`
		c.conf = c.conf + blockConfig(nodes)
	}
	if c.switches {
		c.partition = `topology = "net"`
		c.conf = c.conf + switchConfig
	}
	c.conf = strings.NewReplacer("LEFT", fmt.Sprintf("n[1-%d]", nodes/2), "RIGHT", fmt.Sprintf("n[%d-%d]", nodes/2+1, nodes)).Replace(c.conf)
	core := handlertest.NewFromConfig(t, slurmDefaults+fmt.Sprintf(searchConfig, c.nodeConfig(nodes, seed), c.partition, c.conf), admit.Methods(), reservations.Methods(), accounts.Methods())
	s := &simulation{testCluster: &testCluster{Core: core, t: t, feed: feed.New(), submitted: map[string]options{}, allowOvertaking: true}, scenario: c,
		random: rand.New(rand.NewPCG(uint64(seed), 4)), nodes: nodes, victimEnd: map[job.ID]job.Time{}, preemptorDeadline: map[job.ID]job.Time{},
		missedPreemptCycles: map[job.ID]int{}, idleCycles: map[job.ID]int{}}
	s.budget = sched.Budget{Steps: 2_000_000, Planned: state.MaxPromises, GridNodes: seed % 2}
	s.quickCycleFirst = seed%4 > 1
	s.usesShortlist = seed%5 == 0
	s.onPlan = s.runOracles
	for n := 1; n <= nodes && strings.Contains(fmt.Sprint(c.options), enforceBinding); n++ {
		r := &state.NodeRegister{Name: fmt.Sprint("n", n), BootID: "b", Journal: "j"}
		for i := range 4 {
			r.GRES.GRES.Devices = append(r.GRES.GRES.Devices, gres.Device{Name: "gpu", Index: i, Cores: bitset.Range(2*i, 2*i+2)})
		}
		s.MustApply(t, r)
	}
	if c.limit != "" {
		s.enforceLimit(c.limit)
	}
	for _, line := range c.sacctmgr {
		if _, err := s.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	s.begin = (s.Time/60_000 + 1) * 60_000
	parts := strings.NewReplacer("HALF", strconv.Itoa(nodes/2), "THIRD", strconv.Itoa(nodes/3), "CORES", strconv.Itoa(nodes/2*4))
	for i, fields := range c.reservations {
		s.reserveAt(s.begin+job.Time(s.random.IntN(8))*60_000, fmt.Sprint("r", i), parts.Replace(fields))
	}
	s.Time = s.begin
	return s
}

// run submits the given number of jobs in twelve bursts and simulates until every job that can run
// has started.
func (s *simulation) run(jobs int) {
	const bursts, longest = 12, 24 * 3600_000
	for burst := s.Time; len(s.ids) < jobs || slices.ContainsFunc(s.queue(), s.canEverRun); {
		if s.Time >= burst {
			for range (jobs + bursts - 1) / bursts {
				s.submitRandomJob()
			}
			burst += job.Time(1+s.random.IntN(9)) * 10_000
			if len(s.ids) >= jobs {
				burst += 2 * longest
			}
		}
		s.tick()
		if s.quickCycleFirst {
			s.runCycle(true)
		}
		s.runCycle(false)
		if s.t.Failed() {
			s.t.FailNow()
		}
		s.Time = min(burst, s.nextEvent())
		if s.Time > s.begin+longest {
			s.failf("starvation", s.queue()[0], "%v", s.preview().Diagnoses[0])
		}
	}
}

// canEverRun reports false for a job that exceeds its account's limit or whose reservation has
// ended.
func (s *simulation) canEverRun(j *job.Job) bool {
	if size := j.Request.Size; strings.Contains(s.limit, "cpu=16") && j.Account == "phys" && size.MinCPUs > 16 {
		return false
	}
	r := s.Snapshot().Reservation(j.Request.Reservation)
	return r == nil || r.End > s.Time
}

func (s *simulation) submitRandomJob() {
	r := s.random
	extraOptions := ""
	if r.IntN(3) > 0 && len(s.options) > 0 && len(s.ids) > 0 {
		soon := fmt.Sprintf("now+%dminutes", int(s.Time/60_000)+11+r.IntN(10))
		extraOptions = strings.NewReplacer("SOON", soon, "EARLIER", fmt.Sprint(s.ids[r.IntN(len(s.ids))])).Replace(s.options[r.IntN(len(s.options))])
	}
	nodes := 1
	if r.IntN(4) == 0 {
		nodes += r.IntN(1 + r.IntN(s.nodes))
	}
	lines := []string{s.withRandomSize(extraOptions, nodes)}
	if s.hetero && nodes < s.nodes && r.IntN(3) == 0 {
		lines = append(lines, s.withRandomSize(extraOptions, 1+r.IntN(min(3, s.nodes-nodes))))
	}
	var components []options
	for _, line := range lines {
		components = append(components, splitOptions(line))
	}
	s.Time-- // cancel out the 1 ms that the submission takes
	s.ids = append(s.ids, s.submit(components...))
	s.tracef("submit %d: %s", s.ids[len(s.ids)-1], strings.Join(lines, " :"))
}

// withRandomSize adds the node count and random CPUs, time and GPUs to the options in line, except
// where line already sets them.
func (s *simulation) withRandomSize(line string, nodes int) string {
	r := s.random
	for _, o := range []string{fmt.Sprint("nodes=", nodes), fmt.Sprint("cpus-per-task=", 1+r.IntN(8)), fmt.Sprint("time=", 1+r.IntN(9)), fmt.Sprint("gres=gpu:", max(0, r.IntN(9)-4))} {
		if name, _, _ := strings.Cut(o, "="); !strings.Contains(line, name+"=") && o != "gres=gpu:0" {
			line += " " + o
		}
	}
	if s.Snapshot().Cluster().Policy.SharePerGPU && strings.Contains(line, "gres=gpu") { // leave the CPUs to the default
		return strings.Join(slices.DeleteFunc(strings.Fields(line), func(o string) bool { return strings.HasPrefix(o, "cpus-per-task=") }), " ")
	}
	return line
}

// endTime returns when j releases its nodes. One job in three does so halfway through its time
// limit.
func (s *simulation) endTime(j *job.Job) job.Time {
	switch {
	case j.Attempt.Cancel != nil:
		return min(s.victimEnd[j.ID], j.Times.LimitEnd)
	case j.State.HasEnded():
		return s.Time
	case j.State == job.Suspended:
		return s.Time + 60_000
	case j.ID%3 == 0:
		return j.Times.LimitEnd - job.Time(j.Times.Limit)*30_000
	}
	return j.Times.LimitEnd
}

// tick does the periodic work of the nodes and the leader: it ends jobs, replaces reservation
// nodes and updates priorities.
func (s *simulation) tick() {
	s.commit(&state.Tick{})
	for _, j := range slices.Collect(s.Snapshot().AllocatedJobs()) {
		j = s.Snapshot().Job(j.ID)
		if s.endTime(j) > s.Time { // components end together with the first one
			continue
		}
		s.tracef("end %d", j.ID)
		for _, n := range j.Alloc.Nodes {
			s.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: n.Name, Ended: n.Node == j.Alloc.BatchNode, Released: true, At: s.Time})
		}
	}
	for r := range s.Snapshot().Reservations() {
		if next, ok := reservation.ReplaceNodes(s.Snapshot(), s.Time, r); ok && r.End > s.Time {
			s.lastReplacement = s.Time
			s.tracef("reservation %s has %s", r.Name, next.NodeList)
			s.commit(&state.SetReservation{Value: *next})
		}
	}
	if s.reorder {
		s.changePriorities()
	} else {
		s.recomputePriorities()
	}
}

// changePriorities occasionally changes priorities the way scontrol update, scontrol top or fair
// share would.
func (s *simulation) changePriorities() {
	queue := s.queue()
	r := s.random
	if len(queue) < 2 {
		return
	}
	var list []state.JobPriority
	switch j, to := queue[1+r.IntN(len(queue)-1)], 1+r.Uint32N(20); r.IntN(12) {
	case 0:
		list = []state.JobPriority{{Job: j.ID, Priority: to}}
	case 1:
		list = []state.JobPriority{{Job: j.ID, Priority: queue[0].Priority}, {Job: queue[0].ID, Priority: j.Priority}}
	case 2:
		for _, x := range queue {
			if x.ID%2 == j.ID%2 {
				list = append(list, state.JobPriority{Job: x.ID, Priority: to})
			}
		}
	default:
		return
	}
	s.tracef("priorities %v", list)
	s.commit(&state.Reprioritize{List: list})
}

// recomputePriorities updates the priorities of pending jobs for the current time.
func (s *simulation) recomputePriorities() {
	ranker := service.NewRanker(s.Snapshot())
	ranks := &state.Reprioritize{}
	for j := range s.Snapshot().PendingJobs() {
		if p := ranker.Rank(j, s.Time).Priority; p != j.Priority {
			ranks.List = append(ranks.List, state.JobPriority{Job: j.ID, Priority: p})
		}
	}
	if len(ranks.List) > 0 {
		s.commit(ranks)
	}
}

func (s *simulation) nextEvent() job.Time {
	next := s.Time + 60_000 - s.Time%60_000
	consider := func(at job.Time) {
		if at > s.Time {
			next = min(next, at)
		}
	}
	for j := range s.Snapshot().AllocatedJobs() {
		consider(s.endTime(j))
		if s.exemptTime() > 0 {
			consider(j.Times.Start + s.exemptTime())
		}
	}
	for _, p := range s.Snapshot().Promises() {
		consider(p.Start)
	}
	for _, at := range s.victimEnd {
		consider(at)
	}
	return next
}

func (s *simulation) exemptTime() job.Time {
	return job.Time(s.Snapshot().Cluster().Policy.Preempt.ExemptTime) * 1000
}

// qosRank returns 0, 1 or 2 for a job in QOS normal, high or top.
func qosRank(j *job.Job) int { return 1 + slices.Index([]string{"high", "top"}, j.QOS) }

func (tc *testCluster) policy() *partition.Policy { return &tc.Snapshot().Cluster().Policy }
func (tc *testCluster) hasQOSTiers() bool         { return tc.policy().Priority.QOSTier }
func (tc *testCluster) hasPreemption() bool       { return tc.policy().Preempt.Type != "" }

// queue returns the pending jobs in scheduling order. It ignores partition tiers.
func (tc *testCluster) queue() []*job.Job {
	snap := tc.Snapshot()
	tiered := tc.hasQOSTiers() || tc.hasPreemption()
	balanced := tc.policy().Order == partition.OrderBalanced
	var positions map[job.ID]int
	if balanced {
		positions = tc.queuePositions()
	}
	return slices.SortedFunc(snap.PendingJobs(), func(a, b *job.Job) int {
		byID := cmp.Or(cmp.Compare(submissionOrder(a), submissionOrder(b)), cmp.Compare(a.ID, b.ID))
		a = snap.Job(cmp.Or(a.Het.Leader, a.ID))
		b = snap.Job(cmp.Or(b.Het.Leader, b.ID))
		if tiered && qosRank(a) != qosRank(b) {
			return qosRank(b) - qosRank(a)
		}
		if x, y := a.Request.Reservation, b.Request.Reservation; (x == "") != (y == "") {
			return len(y) - len(x)
		}
		if balanced {
			return cmp.Or(cmp.Compare(positions[a.ID], positions[b.ID]), byID)
		}
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), byID)
	})
}

// submissionOrder orders jobs of equal priority. A preempted array task returns to the place just
// ahead of its array.
func submissionOrder(j *job.Job) uint64 {
	if j.Array.JobID != 0 && j.Times.Queued != 0 {
		return 2*uint64(j.Array.JobID) - 1
	}
	return 2 * uint64(j.ID)
}

// queuePositions returns each job's first position in the scheduler's queue. The oracles take the
// balanced order from it; package queue tests that order.
func (tc *testCluster) queuePositions() map[job.ID]int {
	v := tc.feed.Update(tc.Snapshot())
	positions := map[job.ID]int{}
	for i, e := range slices.Backward(queue.NewBuilder(v).Build(v, tc.Time)) {
		if !e.Magnetic {
			positions[v.Pending[e.Index].Summary.ID] = i
		}
	}
	return positions
}

// seconds converts at to seconds since the start of the simulation, or -1 if it is earlier.
func (s *simulation) seconds(at job.Time) job.Time { return max(-1, (at-s.begin)/1000) }

func (s *simulation) tracef(format string, args ...any) {
	if s.trace {
		s.t.Logf("%ds %s", s.seconds(s.Time), fmt.Sprintf(format, args...))
	}
}

func (s *simulation) failf(kind string, j *job.Job, format string, args ...any) {
	s.t.Fatalf("%s: at %ds, job %d (%v): %s", kind, s.seconds(s.Time), j.ID, s.jobOptions(j.ID), fmt.Sprintf(format, args...))
}

func (s *simulation) tracePlan(p *sched.Plan) {
	for _, x := range p.Starts {
		var nodes []job.NodeID
		for _, n := range x.Alloc.Nodes {
			nodes = append(nodes, n.Node)
		}
		s.tracef("start %d on %v for %d %s (quick: %t)", x.Job, nodes, x.Limit, x.Alloc.Reservation, p.Quick)
	}
	for _, x := range p.Preempt {
		s.tracef("preempt %d for %d", x.Victim, x.For)
	}
	for _, d := range p.Delays {
		s.tracef("delay %d: %s", d.Job, d.Cause)
	}
	for _, id := range p.Resume {
		s.tracef("resume %d", id)
	}
	for _, x := range p.Promises {
		for _, task := range x.NextTasks {
			s.tracef("plan %d_%d at %ds from node %d", x.Job, task.Task, s.seconds(task.Start), task.Nodes[0].Node)
		}
	}
	sameNode := func(a state.PromisedShare, b job.NodeID) bool { return a.Node == b }
	for _, v := range p.Diagnoses {
		if old := s.Snapshot().PromiseFor(v.Job); old == nil && v.Planned != 0 || old != nil && (old.Start != v.Planned || !slices.EqualFunc(old.Nodes, v.Nodes, sameNode)) {
			s.tracef("plan %d at %ds on %v: %s", v.Job, s.seconds(v.Planned), v.Nodes, v.Reasons[0].Detail)
		}
	}
}
