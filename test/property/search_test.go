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
	"muster/ctld/reservation"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/handlertest"
)

// searchFile takes the number of nodes, more of their gres, lines of the partition, and lines from within [policy] on.
const searchFile = `
[[node]]
names = "n[1-%d]"
sockets = 2
cores = 4
memory = 8000
gres = ["gpu:4"%s]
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

// scenario is a cluster and a sort of queue, which a search plays from event to event.
type scenario struct {
	conf, partition, gres string   // see searchFile
	manage                []string // lines for sacctmgr
	reserve               []string // fields of reservations r0, r1, ...; HALF and THIRD stand for nodes
	limit                 string   // see limitBy
	options               []string // two of three jobs get one; SOON is a time, EARLIER a job
	blocks                bool     // see blockLines
	switches              bool     // see switchLines
	hetero                bool     // one job of three has a second component
	reorder               bool     // priorities are set at random, and traded
}

// search is one run of a scenario.
type search struct {
	*site
	scenario
	random   *rand.Rand
	nodes    int
	begin    job.Time
	ids      []job.ID
	gone     map[job.ID]job.Time // when victims end
	owed     map[job.ID]job.Time // by when those must start who have preempted
	idle     map[job.ID]int      // through how many plans jobs have waited beside room for them
	patient  map[job.ID]int      // the same beside jobs that they may preempt
	trace    bool
	head     job.ID   // the first of the queue
	headBy   job.Time // when it must have started
	replaced job.Time // when a reservation last got other nodes
}

// run is the size of a search and its seed. Odd seeds use the grid; those of 2 and 3 modulo 4 make quick plans, too.
type run struct{ nodes, jobs, seed int }

// Random queues are played under the checks of oracles_test.go: by default those that have found a fault.
// MUSTER_SEARCH="NODES JOBS FIRST LAST" chooses a size and seeds instead; a single seed is traced.
func TestSearch(t *testing.T) {
	nodes := 4
	jobs := 24
	first := 0
	last := -1
	found := foundFaults()
	if text := os.Getenv("MUSTER_SEARCH"); text != "" {
		if _, err := fmt.Sscan(text, &nodes, &jobs, &first, &last); err != nil {
			t.Fatalf("MUSTER_SEARCH takes four numbers: %v", err)
		}
		found = nil
	} else if os.Getenv("MUSTER_FULL") != "" {
		last = 39
	}
	for name, c := range scenarios() {
		runs := found[name]
		for seed := first; seed <= last; seed++ {
			runs = append(runs, run{nodes, jobs, seed})
		}
		for _, r := range runs {
			t.Run(fmt.Sprint(name, "/", r.seed), func(t *testing.T) {
				s := newSearch(t, c, r.nodes, r.seed)
				s.trace = first == last
				s.play(r.jobs)
			})
		}
	}
}

func newSearch(t *testing.T, c scenario, nodes, seed int) *search {
	if c.blocks {
		c.partition = `topology = "racks"`
		c.conf = c.conf + blockLines(nodes)
	}
	if c.switches {
		c.partition = `topology = "net"`
		c.conf = c.conf + switchLines
	}
	c.conf = strings.NewReplacer("LEFT", fmt.Sprintf("n[1-%d]", nodes/2), "RIGHT", fmt.Sprintf("n[%d-%d]", nodes/2+1, nodes)).Replace(c.conf)
	core := handlertest.NewFromConfig(t, fmt.Sprintf(searchFile, nodes, c.gres, c.partition, c.conf), admit.Methods(), reservations.Methods(), accounts.Methods())
	s := &search{site: &site{Core: core, t: t, feed: feed.New(), asked: map[string]options{}, overtaking: true}, scenario: c,
		random: rand.New(rand.NewPCG(uint64(seed), 4)), nodes: nodes, gone: map[job.ID]job.Time{}, owed: map[job.ID]job.Time{},
		patient: map[job.ID]int{}, idle: map[job.ID]int{}}
	s.budget = sched.Budget{Steps: 2_000_000, Planned: state.MaxPromises, GridNodes: seed % 2}
	s.quickFirst, s.watch = seed%4 > 1, s.judge
	for n := 1; n <= nodes && strings.Contains(fmt.Sprint(c.options), enforce); n++ {
		r := &state.NodeRegister{Name: fmt.Sprint("n", n), BootID: "b", Journal: "j"}
		for i := range 4 {
			r.Gres.GRES.Devices = append(r.Gres.GRES.Devices, gres.Device{Name: "gpu", Index: i, Cores: bitset.Range(2*i, 2*i+2)})
		}
		s.MustApply(t, r)
	}
	if c.limit != "" {
		s.limitBy(c.limit)
	}
	for _, line := range c.manage {
		if _, err := s.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	s.begin = (s.Time/60_000 + 1) * 60_000
	parts := strings.NewReplacer("HALF", strconv.Itoa(nodes/2), "THIRD", strconv.Itoa(nodes/3), "CORES", strconv.Itoa(nodes/2*4))
	for i, fields := range c.reserve {
		s.reserveAt(s.begin+job.Time(s.random.IntN(8))*60_000, fmt.Sprint("r", i), parts.Replace(fields))
	}
	s.Time = s.begin
	return s
}

// play submits jobs in a dozen bursts, and goes on until all have run.
func (s *search) play(jobs int) {
	const bursts, longest = 12, 24 * 3600_000
	for burst := s.Time; len(s.ids) < jobs || slices.ContainsFunc(s.queue(), s.canEverRun); {
		if s.Time >= burst {
			for range (jobs + bursts - 1) / bursts {
				s.arrive()
			}
			burst += job.Time(1+s.random.IntN(9)) * 10_000
			if len(s.ids) >= jobs {
				burst += 2 * longest
			}
		}
		s.keepTime()
		if s.quickFirst {
			s.plan(true)
		}
		s.plan(false)
		if s.t.Failed() {
			s.t.FailNow()
		}
		s.Time = min(burst, s.nextEvent())
		if s.Time > s.begin+longest {
			s.fail("starves", s.queue()[0], "%v", s.preview().Diagnoses[0])
		}
	}
}

// canEverRun is false for a job that is larger than its limit, or whose reservation is over.
func (s *search) canEverRun(j *job.Job) bool {
	if size := j.Request.Size; strings.Contains(s.limit, "cpu=16") && j.Account == "phys" && size.MinCPUs > 16 {
		return false
	}
	r := s.Snapshot().Reservation(j.Request.Reservation)
	return r == nil || r.End > s.Time
}

func (s *search) arrive() {
	r, more := s.random, ""
	if r.IntN(3) > 0 && len(s.options) > 0 && len(s.ids) > 0 {
		soon := fmt.Sprintf("now+%dminutes", int(s.Time/60_000)+11+r.IntN(10))
		more = strings.NewReplacer("SOON", soon, "EARLIER", fmt.Sprint(s.ids[r.IntN(len(s.ids))])).Replace(s.options[r.IntN(len(s.options))])
	}
	nodes := 1
	if r.IntN(4) == 0 {
		nodes += r.IntN(1 + r.IntN(s.nodes))
	}
	lines := []string{s.sized(more, nodes)}
	if s.hetero && nodes < s.nodes && r.IntN(3) == 0 {
		lines = append(lines, s.sized(more, 1+r.IntN(min(3, s.nodes-nodes))))
	}
	var components []options
	for _, line := range lines {
		components = append(components, optionsIn(line))
	}
	s.Time-- // it takes no time
	s.ids = append(s.ids, s.submit(components...))
	s.say("submit %d: %s", s.ids[len(s.ids)-1], strings.Join(lines, " :"))
}

// sized adds to some options the nodes, and at random what else they leave open.
func (s *search) sized(more string, nodes int) string {
	r := s.random
	for _, o := range []string{fmt.Sprint("nodes=", nodes), fmt.Sprint("cpus-per-task=", 1+r.IntN(8)), fmt.Sprint("time=", 1+r.IntN(9)), fmt.Sprint("gres=gpu:", max(0, r.IntN(9)-4))} {
		if name, _, _ := strings.Cut(o, "="); !strings.Contains(more, name+"=") && o != "gres=gpu:0" {
			more += " " + o
		}
	}
	return more
}

// endOf is when a job gives its nodes back. One of three does so after half of its time.
func (s *search) endOf(j *job.Job) job.Time {
	switch {
	case j.Cancel != nil:
		return min(s.gone[j.ID], j.Times.LimitEnd)
	case j.State.HasEnded():
		return s.Time
	case j.State == job.Suspended:
		return s.Time + 60_000
	case j.ID%3 == 0:
		return j.Times.LimitEnd - job.Time(j.Times.Limit)*30_000
	}
	return j.Times.LimitEnd
}

// keepTime does what nodes and the leader do as time passes.
func (s *search) keepTime() {
	s.commit(&state.Tick{})
	for _, j := range slices.Collect(s.Snapshot().AllocatedJobs()) {
		j = s.Snapshot().Job(j.ID)
		if s.endOf(j) > s.Time { // components end with the first one
			continue
		}
		s.say("end %d", j.ID)
		for _, n := range j.Alloc.Nodes {
			s.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt, Node: n.Name, Ended: n.Node == j.Alloc.BatchNode, Released: true, At: s.Time})
		}
	}
	for r := range s.Snapshot().Reservations() {
		if next, ok := reservation.ReplaceNodes(s.Snapshot(), s.Time, r); ok && r.End > s.Time {
			s.replaced = s.Time
			s.say("reservation %s has %s", r.Name, next.NodeList)
			s.commit(&state.SetReservation{Value: *next})
		}
	}
	if s.reorder {
		s.changePriorities()
	} else {
		s.age()
	}
}

// changePriorities now and then does to priorities what scontrol update, scontrol top or fair share would.
func (s *search) changePriorities() {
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
	s.say("priorities %v", list)
	s.commit(&state.Reprioritize{List: list})
}

// age gives the waiting jobs the priorities that they have by now.
func (s *search) age() {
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

func (s *search) nextEvent() job.Time {
	next := s.Time + 60_000 - s.Time%60_000
	note := func(at job.Time) {
		if at > s.Time {
			next = min(next, at)
		}
	}
	for j := range s.Snapshot().AllocatedJobs() {
		note(s.endOf(j))
		if s.exempt() > 0 {
			note(j.Times.Start + s.exempt())
		}
	}
	for _, p := range s.Snapshot().Promises() {
		note(p.Start)
	}
	for _, at := range s.gone {
		note(at)
	}
	return next
}

func (s *search) exempt() job.Time {
	return job.Time(s.Snapshot().Cluster().Policy.Preempt.ExemptTime) * 1000
}

// rank is 0, 1 or 2 for the QOS normal, high and top.
func rank(j *job.Job) int { return 1 + slices.Index([]string{"high", "top"}, j.QOS) }

func (s *search) tiered() bool   { return s.Snapshot().Cluster().Policy.Priority.QOSTier }
func (s *search) preempts() bool { return strings.Contains(s.conf, "preempt") }
func (s *search) balanced() bool { return strings.Contains(s.conf, "balanced") }

// queue lists the waiting jobs in the order of the cluster.
func (s *search) queue() []*job.Job {
	tiered := s.tiered() || s.preempts()
	return slices.SortedFunc(s.Snapshot().PendingJobs(), func(a, b *job.Job) int {
		byID := cmp.Compare(a.ID, b.ID)
		a = s.Snapshot().Job(cmp.Or(a.Het.Leader, a.ID))
		b = s.Snapshot().Job(cmp.Or(b.Het.Leader, b.ID))
		if tiered && rank(a) != rank(b) {
			return rank(b) - rank(a)
		}
		if x, y := a.Request.Reservation, b.Request.Reservation; (x == "") != (y == "") {
			return len(y) - len(x)
		}
		if s.balanced() && (a.Priority == b.Priority || !s.Snapshot().Cluster().Policy.Priority.Multifactor) {
			return cmp.Or(s.lengthClass(a)-s.lengthClass(b), byID)
		}
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), byID)
	})
}

func (s *search) seconds(at job.Time) job.Time { return max(-1, (at-s.begin)/1000) }

func (s *search) say(format string, args ...any) {
	if s.trace {
		s.t.Logf("%ds %s", s.seconds(s.Time), fmt.Sprintf(format, args...))
	}
}

func (s *search) fail(kind string, j *job.Job, format string, args ...any) {
	s.t.Fatalf("%s: at %ds, job %d (%v): %s", kind, s.seconds(s.Time), j.ID, s.optionsOf(j.ID), fmt.Sprintf(format, args...))
}

func (s *search) tracePlan(p *sched.Plan) {
	for _, x := range p.Starts {
		var nodes []job.NodeID
		for _, n := range x.Alloc.Nodes {
			nodes = append(nodes, n.Node)
		}
		s.say("start %d on %v for %d %s (quick: %t)", x.Job, nodes, x.Limit, x.Alloc.Reservation, p.Quick)
	}
	for _, x := range p.Preempt {
		s.say("preempt %d for %d", x.Victim, x.For)
	}
	for _, d := range p.Delays {
		s.say("delay %d: %s", d.Job, d.Cause)
	}
	for _, id := range p.Resume {
		s.say("resume %d", id)
	}
	for _, x := range p.Promises {
		for _, task := range x.Further {
			s.say("plan %d_%d at %ds from node %d", x.Job, task.Task, s.seconds(task.Start), task.Nodes[0].Node)
		}
	}
	sameNode := func(a state.PromisedShare, b job.NodeID) bool { return a.Node == b }
	for _, v := range p.Diagnoses {
		if old := s.Snapshot().PromiseFor(v.Job); old == nil && v.Planned != 0 || old != nil && (old.Start != v.Planned || !slices.EqualFunc(old.Nodes, v.Nodes, sameNode)) {
			s.say("plan %d at %ds on %v: %s", v.Job, s.seconds(v.Planned), v.Nodes, v.Reasons[0].Detail)
		}
	}
}
