package nodetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	v1 "muster/api/v1"
	"muster/health"
	"muster/job"
)

// fabric simulates test jobs. A job is as fast as its slowest node, and fails below minimum.
type fabric struct {
	speeds  map[string]uint64 // 100 if missing
	minimum uint64
}

// run runs a campaign to its end, and returns its report and the nodes that a job failed.
func (f fabric) run(t *testing.T, plan api.TestPlan) (report v1.NodeTest, blamed []string) {
	t.Helper()
	c := NewCampaign(&plan, 0.1)
	id := job.ID(0)
	for runs := c.Next(); len(runs) > 0; runs = c.Next() {
		if id > 100 {
			t.Fatal("the campaign does not end")
		}
		for _, run := range runs {
			id++
			speed := uint64(100)
			for _, node := range run.Nodes {
				if own, ok := f.speeds[node]; ok {
					speed = min(speed, own)
				}
			}
			result := health.TestResult{Job: id, Nodes: run.Nodes, Verdict: health.VerdictPassed, Measurement: &health.Measurement{Milli: speed * 1000, Unit: "GB/s"}}
			if speed < f.minimum && run.Suspect == "" {
				result.Verdict = health.VerdictInconclusive
			} else if speed < f.minimum {
				result.Verdict = health.VerdictFailed
				blamed = append(blamed, run.Suspect)
			}
			c.Record(run, result)
		}
	}
	return c.Report(), blamed
}

func nodeNames(count int) []string {
	var names []string
	for i := range count {
		names = append(names, fmt.Sprint("n", i+1))
	}
	return names
}

func pairPlan(nodes []string, spares ...string) api.TestPlan {
	return api.TestPlan{Name: "net", Pair: true, Groups: []api.TestGroup{{Nodes: nodes, Spares: spares}}}
}

// summarize lists the nodes that did not pass, by status.
func summarize(r v1.NodeTest) string {
	var parts []string
	for _, status := range []string{Failed, Slow, Inconclusive, Untested} {
		if nodes := NodesWith([]v1.NodeTest{r}, status); nodes != "" {
			parts = append(parts, string(status)+" "+nodes)
		}
	}
	return strings.Join(parts, "; ")
}

func TestCampaign_IsolatesOneNodeAnywhere(t *testing.T) {
	for count := 3; count <= 9; count++ {
		for _, bad := range nodeNames(count) {
			speeds := map[string]uint64{bad: 40}
			report, _ := fabric{speeds: speeds}.run(t, pairPlan(nodeNames(count)))
			if got := summarize(report); got != "slow "+bad {
				t.Errorf("%d nodes, %s is slow: got %q", count, bad, got)
			}
			report, blamed := fabric{speeds: speeds, minimum: 50}.run(t, pairPlan(nodeNames(count)))
			if got := summarize(report); got != "failed "+bad || !slices.Equal(blamed, []string{bad}) {
				t.Errorf("%d nodes, %s is below the minimum: got %q, and jobs blamed %v", count, bad, got, blamed)
			}
		}
	}
}

func TestCampaign_IsolatesTwoNodesAnywhere(t *testing.T) {
	for count := 4; count <= 9; count++ {
		names := nodeNames(count)
		for i, first := range names {
			for _, second := range names[i+1:] {
				_, blamed := fabric{speeds: map[string]uint64{first: 40, second: 30}, minimum: 50}.run(t, pairPlan(names))
				slices.Sort(blamed)
				if !slices.Equal(blamed, []string{first, second}) {
					t.Errorf("%d nodes, %s and %s are below the minimum: jobs blamed %v", count, first, second, blamed)
				}
			}
		}
	}
}

func TestCampaign(t *testing.T) {
	for _, tc := range []struct {
		name    string
		plan    api.TestPlan
		speeds  map[string]uint64
		minimum uint64
		want    string
		jobs    int
	}{
		{name: "healthy nodes need one round", plan: pairPlan(nodeNames(8)), jobs: 4},
		{name: "odd count", plan: pairPlan(nodeNames(7)), jobs: 4},
		{name: "within the tolerance", plan: pairPlan(nodeNames(8)), speeds: map[string]uint64{"n3": 91}, jobs: 4},
		{name: "slow pairs are the majority", plan: pairPlan(nodeNames(6)), speeds: map[string]uint64{"n1": 40, "n3": 40}, want: "slow n[1,3]", jobs: 7},
		{name: "two nodes cannot be told apart", plan: pairPlan(nodeNames(2)), speeds: map[string]uint64{"n1": 40}, minimum: 50, want: "inconclusive n[1-2]", jobs: 1},
		{name: "spares tell two nodes apart", plan: pairPlan(nodeNames(2), "s1", "s2"), speeds: map[string]uint64{"n1": 40}, minimum: 50, want: "failed n1", jobs: 4},
		{name: "a bad spare is not held against a node", plan: pairPlan(nodeNames(1), "s1", "s2"), speeds: map[string]uint64{"s1": 40}, minimum: 50, jobs: 2},
		{name: "one bad node and spares", plan: pairPlan(nodeNames(1), "s1", "s2"), speeds: map[string]uint64{"n1": 40}, minimum: 50, want: "failed n1", jobs: 4},
		{name: "no partner", plan: pairPlan(nodeNames(1)), want: "untested n1"},
		{name: "a minimum that no pair reaches blames nobody", plan: pairPlan(nodeNames(8)), minimum: 500, want: "inconclusive n[1-8]", jobs: 12},
		{
			name:   "single nodes",
			plan:   api.TestPlan{Groups: []api.TestGroup{{Nodes: nodeNames(5)}}, Unable: []api.UntestedNode{{Name: "n6", Reason: "down"}}},
			speeds: map[string]uint64{"n1": 60, "n2": 20}, minimum: 50, want: "failed n2; slow n1; untested n6", jobs: 5,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			report, _ := fabric{speeds: tc.speeds, minimum: tc.minimum}.run(t, tc.plan)
			if got := summarize(report); got != tc.want || len(report.Jobs) != tc.jobs {
				t.Errorf("got %q after %d jobs, want %q after %d:\n%s", got, len(report.Jobs), tc.want, tc.jobs, Format([]v1.NodeTest{report}, 0))
			}
		})
	}
}

func TestCampaign_DoesNotRepeatCancelledJobs(t *testing.T) {
	plan := pairPlan(nodeNames(4))
	c := NewCampaign(&plan, 0.1)
	runs := c.Next()
	c.Record(runs[0], health.TestResult{Job: 1, Nodes: runs[0].Nodes, Verdict: health.VerdictAborted})
	c.Record(runs[1], health.TestResult{Job: 2, Nodes: runs[1].Nodes, Verdict: health.VerdictPassed})
	if runs := c.Next(); runs != nil {
		t.Errorf("got another round: %v", runs)
	}
	if got := summarize(c.Report()); got != "untested n[1-2]" {
		t.Errorf("got %q, want untested n[1-2]", got)
	}
}

func TestNewBaseline(t *testing.T) {
	for _, tc := range []struct {
		values                 []float64
		median, mad, threshold float64
	}{
		{[]float64{100, 100, 100}, 100, 0, 90},
		{[]float64{10, 100}, 100, 0, 90},
		{[]float64{10, 12, 100, 101}, 100, 1, 90},
		{[]float64{80, 90, 100, 110, 120}, 100, 10, 48.109},
		{[]float64{1, 50, 100}, 50, 49, 0},
	} {
		b := newBaseline(tc.values, 0.1)
		if b.Median != tc.median || b.MAD != tc.mad || b.Threshold != tc.threshold {
			t.Errorf("%v: got %+v, want median %v, MAD %v and threshold %v", tc.values, b, tc.median, tc.mad, tc.threshold)
		}
	}
}

func TestFormat(t *testing.T) {
	report, _ := fabric{speeds: map[string]uint64{"n2": 40}}.run(t, pairPlan(nodeNames(4)))
	const want = `TEST  NODE  STATUS  RESULT    PARTNER  JOB  DETAIL
net   n1    passed  100 GB/s  n3       3
net   n2    slow    40 GB/s   n4       4    60% below the median
net   n3    passed  100 GB/s  n4       2
net   n4    passed  100 GB/s  n3       2

net: median 100 GB/s, MAD 0 GB/s, slow below 90 GB/s
`
	if got := Format([]v1.NodeTest{report}, 0); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
