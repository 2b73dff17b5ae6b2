package event

import (
	"slices"
	"strings"
	"testing"
	"time"

	"muster/health"
	"muster/internal/taskset"
	"muster/job"
)

func TestFilter(t *testing.T) {
	events := []Event{
		1: {Type: JobSubmitted, Job: &Job{ID: 7, ArrayID: 7, Tasks: taskset.Range(0, 9)}},
		2: {Type: JobStarted, Job: &Job{ID: 8, ArrayID: 7, Task: 3, Nodes: "n[1-2]"}},
		3: {Type: JobEnded, Job: &Job{ID: 10, HetID: 9, Nodes: "n10"}},
		4: {Type: Dropped, Dropped: Jobs},
		5: {Type: NodeDown, Node: &Node{Name: "n1"}},
		6: {Type: HealthType(health.Raised), Health: &health.Transition{Node: "n2", Jobs: []job.ID{10}}},
		7: {Type: ControllerElected, Controller: &Controller{}},
	}
	for _, c := range []struct {
		name   string
		filter Filter
		want   []int
	}{
		{"empty", Filter{}, []int{1, 2, 3, 4, 5, 6, 7}},
		{"type and category", Filter{Types: []string{"job.ended", "health"}}, []int{3, 4, 6}},
		{"other categories ignore the loss", Filter{Types: []string{"node"}}, []int{5}},
		{"array", Filter{Jobs: []JobRef{{ID: 7}}}, []int{1, 2, 4}},
		{"started task", Filter{Jobs: []JobRef{{ID: 7, Tasks: taskset.Of(3)}}}, []int{1, 2, 4}},
		{"pending task", Filter{Jobs: []JobRef{{ID: 7, Tasks: taskset.Of(4)}}}, []int{1, 4}},
		{"array named twice", Filter{Jobs: []JobRef{{ID: 7, Tasks: taskset.Of(3)}, {ID: 7, Tasks: taskset.Of(20)}}}, []int{1, 2, 4}},
		{"tasks of another array", Filter{Jobs: []JobRef{{ID: 6, Tasks: taskset.Of(3)}}}, []int{4}},
		{"heterogeneous job", Filter{Jobs: []JobRef{{ID: 9}}}, []int{3, 4}},
		{"affected job", Filter{Jobs: []JobRef{{ID: 10}}}, []int{3, 4, 6}},
		{"node", Filter{Nodes: "n1"}, []int{2, 4, 5}},
		{"node and type", Filter{Nodes: "n[1-2]", Types: []string{"health.raised"}}, []int{6}},
		{"since", Filter{Since: 5}, []int{5, 6, 7}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, err := c.filter.Compile()
			if err != nil {
				t.Fatal(err)
			}
			var got []int
			for i := 1; i < len(events); i++ {
				events[i].At = job.Time(i)
				if m.Match(&events[i]) {
					got = append(got, i)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("matched events %v, want %v", got, c.want)
			}
		})
	}
}

func TestFilter_RejectsInvalid(t *testing.T) {
	for want, filter := range map[string]Filter{
		`unknown event type "started"`: {Types: []string{"job", "started"}},
		"node list":                    {Nodes: "n[1-"},
		"the limit is 1000":            {Jobs: make([]JobRef, MaxFilterJobs+1)},
	} {
		if _, err := filter.Compile(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

func TestFilter_LongJobListIsCheap(t *testing.T) {
	e := &Event{Type: JobEnded, Job: &Job{ID: 8, ArrayID: 7, Task: 3}}
	fastestScan := func(jobs int) time.Duration {
		var f Filter
		for i := range jobs / 2 {
			f.Jobs = append(f.Jobs, JobRef{ID: job.ID(100 + i)}, JobRef{ID: 7, Tasks: taskset.Of(100 + i)})
		}
		m, err := f.Compile()
		if err != nil {
			t.Fatal(err)
		}
		fastest := time.Hour
		for range 20 {
			start := time.Now()
			for range 1000 {
				m.Match(e)
			}
			fastest = min(fastest, time.Since(start))
		}
		return fastest
	}
	if short, long := fastestScan(2), fastestScan(MaxFilterJobs); long > 10*short {
		t.Errorf("matching takes %v with %d jobs in the filter, and %v with 2", long, MaxFilterJobs, short)
	}
}
