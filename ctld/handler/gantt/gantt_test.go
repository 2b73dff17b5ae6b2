package gantt

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/pages"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/ctld/service"
	"muster/internal/bitset"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

const coresPerNode = 64

// site is a cluster with the nodes n1 and up, in racks of 32.
type site struct {
	*handlertest.Core
	t         testing.TB
	usedCores map[int]int // by node number
}

func newSite(t testing.TB, nodes int, policy string) *site {
	var config strings.Builder
	fmt.Fprintf(&config, "[policy]\n%s\n[[node]]\nnames = 'n[1-%d]'\ncpus = %d\nmemory = 64000\n", policy, nodes, coresPerNode)
	fmt.Fprintf(&config, "[[partition]]\nname = 'all'\nnodes = 'n[1-%d]'\ndefault = true\n[[partition]]\nname = 'first'\nnodes = 'n1'\n", nodes)
	for first := 1; first <= nodes; first += 32 {
		fmt.Fprintf(&config, "[[switch]]\nname = 'rack%d'\nnodes = 'n[%d-%d]'\n", first/32+1, first, min(first+31, nodes))
	}
	return &site{Core: handlertest.NewFromConfig(t, config.String(), admit.Methods(), reservations.Methods()), t: t, usedCores: map[int]int{}}
}

func (s *site) submit(uid uint32, limit job.Minutes) job.ID {
	id, err := s.Submit(s.t, uid, func(j *api.SubmitJob) { j.Request.Timing.Limit = limit })
	if err != nil {
		s.t.Fatal(err)
	}
	return id
}

// run starts a job with the given number of cores on each of the nodes first to last.
func (s *site) run(uid uint32, first, last, cores int, limit job.Minutes) {
	alloc := job.Allocation{Partition: "all"}
	for i := first; i <= last; i++ {
		n := s.Snapshot().NodeByName(fmt.Sprintf("n%d", i))
		share := job.Share{Node: n.ID, Name: n.Name, CPUs: uint32(cores), Tasks: 1, MemoryMB: 10}
		var indexes []int
		for k := range cores {
			indexes = append(indexes, s.usedCores[i]+k)
		}
		share.Cores = bitset.Of(indexes...)
		s.usedCores[i] += cores
		alloc.Nodes = append(alloc.Nodes, share)
		alloc.CPUs += share.CPUs
		alloc.MemoryMB += share.MemoryMB
	}
	alloc.BatchNode = alloc.Nodes[0].Node
	s.MustApply(s.t, &state.Start{Job: s.submit(uid, limit), Task: job.NoTask, Alloc: alloc, Limit: limit})
}

// promise is like run for a job that is planned to start after a delay.
func (s *site) promise(uid uint32, first, last, cores int, delay, limit job.Minutes) {
	p := state.PromisedStart{Job: s.submit(uid, limit), Task: job.NoTask, Start: s.Time.Add(delay.Duration()), Partition: "all"}
	for i := first; i <= last; i++ {
		p.Nodes = append(p.Nodes, state.PromisedShare{Node: s.Snapshot().NodeByName(fmt.Sprintf("n%d", i)).ID, CPUs: uint32(cores)})
	}
	s.MustApply(s.t, &state.UpdatePromises{Set: []state.PromisedStart{p}})
}

func (s *site) plan(q pages.PlanQuery) *pages.Plan {
	chart, err := New(s.t.Context(), s.Ledger(), s.Snapshot(), s.Snapshot().MainTopology(), &q, s.Time)
	if err != nil {
		s.t.Fatal(err)
	}
	return chart.Plan(s.Snapshot(), seesAll())
}

func seesAll() *Viewer { return &Viewer{HidesReservation: func(string) bool { return false }} }

// describeBars returns the ID, minutes and spans of each bar.
func describeBars(plan *pages.Plan) string {
	var bars []string
	for _, j := range plan.Jobs {
		end := "never"
		if !j.End.IsZero() {
			end = fmt.Sprint(j.End.Sub(plan.Now.Time).Round(time.Minute).Minutes())
		}
		bars = append(bars, fmt.Sprintf("%s %s until %s %v", j.ID, j.State, end, j.Spans))
	}
	return strings.Join(bars, "; ")
}

func TestBars(t *testing.T) {
	tests := []struct {
		name  string
		fill  func(*site)
		query pages.PlanQuery
		want  string
	}{
		{"whole nodes merge", func(s *site) { s.run(1000, 2, 3, 64, 30) }, pages.PlanQuery{}, "1 running until 30 [{1 3}]"},
		{"no time limit", func(s *site) { s.run(1000, 1, 1, 64, job.Unlimited) }, pages.PlanQuery{}, "1 running until never [{0 1}]"},
		{
			"a planned job follows the shorter job in its lane",
			func(s *site) {
				s.run(1000, 1, 1, 16, 10)
				s.run(1000, 1, 1, 48, 50)
				s.promise(1000, 1, 1, 16, 11, 20)
			},
			pages.PlanQuery{},
			"1 running until 10 [{0.75 1}]; 2 running until 50 [{0 0.75}]; 3 planned until 31 [{0.75 1}]",
		},
		{
			"a preemptor overlaps its victim",
			func(s *site) {
				s.run(1000, 1, 1, 64, 50)
				s.promise(1000, 1, 1, 64, 1, 20)
			},
			pages.PlanQuery{},
			"1 running until 50 [{0 1}]; 2 planned until 21 [{0 1}]",
		},
		{"after the range", func(s *site) { s.promise(1000, 1, 1, 64, 90, 20) }, pages.PlanQuery{Horizon: 3600}, ""},
		{"other partition", func(s *site) { s.run(1000, 2, 2, 64, 30) }, pages.PlanQuery{Partition: "first"}, ""},
		{"selected nodes", func(s *site) { s.run(1000, 1, 3, 64, 30) }, pages.PlanQuery{Nodes: "n[3-4]"}, "1 running until 30 [{0 1}]"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSite(t, 4, "")
			tt.fill(s)
			if got := describeBars(s.plan(tt.query)); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestGroupedRows(t *testing.T) {
	s := newSite(t, 96, "")
	s.run(1000, 1, 48, 64, 30)
	s.run(1000, 96, 96, 1, 30)
	plan := s.plan(pages.PlanQuery{Horizon: 3600})
	if got, want := describeBars(plan), "1 running until 30 [{0 1.5}]"; got != want {
		t.Errorf("got bars %q, want %q", got, want)
	}
	last := plan.Rows[len(plan.Rows)-1]
	if len(plan.Rows) != 3 || last.Label != "rack3" || last.Nodes != "n[65-96]" {
		t.Fatalf("got %d rows ending with %+v, want a row for each rack", len(plan.Rows), last)
	}
	// The job uses 0.05% of its rack, from now until the middle of the range.
	if got := slices.Compact(last.RunningLoad); !slices.Equal(got, []int{0, 1, 0}) {
		t.Errorf("got the loads %v, want 1%% while the small job runs", got)
	}
	if rows := s.plan(pages.PlanQuery{Nodes: last.Nodes}).Rows; len(rows) != 32 || rows[0].Label != "n65" {
		t.Errorf("zooming into %s gave %d rows", last.Nodes, len(rows))
	}
}

func TestPlanHidesPrivateData(t *testing.T) {
	s := newSite(t, 4, "private_data = ['jobs']")
	for i, uid := range []uint32{1000, 1001} {
		s.run(uid, i+1, i+1, 64, 30)
		s.promise(uid, i+1, i+1, 64, 31, 30)
		s.submit(uid, 30)
	}
	if _, err := s.Reserve(t, "create", "secret", handlertest.Tomorrow, "Duration=60", "Nodes=n4", "Users=bob"); err != nil {
		t.Fatal(err)
	}
	chart, err := New(s.t.Context(), s.Ledger(), s.Snapshot(), s.Snapshot().MainTopology(), &pages.PlanQuery{Horizon: 48 * 3600}, s.Time)
	if err != nil {
		t.Fatal(err)
	}
	alice := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "alice"}}
	jobs := alice.Visibility(s.Snapshot(), "jobs")
	plan := chart.Plan(s.Snapshot(), &Viewer{Jobs: jobs, HidesReservation: func(string) bool { return true }})
	want := "1 running until 30 [{0 1}];  running until 30 [{1 2}]; 2 planned until 61 [{0 1}];  planned until 61 [{1 2}]"
	if got := describeBars(plan); got != want {
		t.Errorf("got bars %q, want %q", got, want)
	}
	counts := []int{plan.Running, plan.Planned, NewBacklog(s.Snapshot(), "").Count(jobs), len(plan.NextToStart), len(plan.Reservations)}
	if !slices.Equal(counts, []int{1, 1, 1, 1, 1}) {
		t.Errorf("got the counts %v, want one of each", counts)
	}
	text, _ := json.Marshal(plan)
	if strings.Contains(string(text), "bob") || strings.Contains(string(text), "secret") {
		t.Errorf("the plan reveals private data: %s", text)
	}
}

// newLargeSite returns 10,000 nodes with 100,000 jobs of mixed sizes.
func newLargeSite(t testing.TB) *site {
	const nodes = 10_000
	s := newSite(t, nodes, "")
	for first, k := 1, 0; first < nodes-600; k++ {
		size := []int{512, 16, 128, 64, 256, 32, 4}[k%7]
		last := first + size - 1
		limit := job.Minutes(30 + k*37%300)
		if k%3 == 2 {
			for n := first; n <= last; n++ {
				for i := range 8 {
					s.run(1001, n, n, 8, job.Minutes(5+(n*7+i*31)%int(limit)))
				}
			}
		} else {
			s.run(uint32(1000+k%2), first, last, coresPerNode, limit)
		}
		for part := first; part < last; part += 128 {
			s.promise(1000, part, min(part+127, last), coresPerNode, limit+6, job.Minutes(40+part%90))
		}
		first = last + 1
	}
	for s.Snapshot().JobCount() < 100_000 {
		s.submit(1001, 60)
	}
	return s
}

func BenchmarkChart_10000Nodes100000Jobs(b *testing.B) {
	s := newLargeSite(b)
	chart, err := New(s.t.Context(), s.Ledger(), s.Snapshot(), s.Snapshot().MainTopology(), &pages.PlanQuery{}, s.Time)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("build", func(b *testing.B) {
		for b.Loop() {
			New(s.t.Context(), s.Ledger(), s.Snapshot(), s.Snapshot().MainTopology(), &pages.PlanQuery{}, s.Time)
		}
	})
	b.Run("zoom", func(b *testing.B) {
		for b.Loop() {
			New(s.t.Context(), s.Ledger(), s.Snapshot(), s.Snapshot().MainTopology(), &pages.PlanQuery{Nodes: "n[513-800]"}, s.Time)
		}
	})
	b.Run("backlog", func(b *testing.B) {
		for b.Loop() {
			NewBacklog(s.Snapshot(), "")
		}
	})
	b.Run("serve", func(b *testing.B) {
		var text []byte
		for b.Loop() {
			text, _ = json.Marshal(chart.Plan(s.Snapshot(), seesAll()))
		}
		b.ReportMetric(float64(len(text)), "bytes")
	})
}
