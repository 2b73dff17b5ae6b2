package views

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"muster/job"
	"muster/job/pipeline"
)

// drawPipeline describes the graph and the plan for jobs with the IDs 1 to count. Those up to failed have completed, except the last of
// them, and the others are pending.
func drawPipeline(t *testing.T, count, failed, current job.ID, after func(job.ID) []job.ID) string {
	jobs := map[job.ID]*job.Job{}
	g := pipeline.NewGraph(func(id job.ID) ([]*job.Job, error) { return []*job.Job{jobs[id]}, nil }, func(*job.Request) bool { return false })
	for id := job.ID(1); id <= count; id++ {
		j := &job.Job{ID: id, State: job.Pending, Owner: new(job.Owner), Request: &job.Request{Name: "stage"}, After: after(id)}
		switch {
		case id < failed:
			j.State = job.Completed
		case id == failed:
			j.State = job.Failed
		default:
			for _, on := range j.After {
				j.Deps = append(j.Deps, job.Dependency{Kind: job.DependAfterOK, On: on, Task: job.NoTask})
			}
		}
		jobs[id] = j
		g.Link(j)
	}
	start := time.Now()
	stages := g.Pipeline(g.Stage(current))
	var rows []string
	for _, row := range layOut(mergeReruns(g, stages, g.Stage(current))) {
		var groups []string
		for _, group := range row {
			groups = append(groups, fmt.Sprintf("%s*%d %s%v", group.Jobs.First[0], group.Jobs.Count, group.Outcome, group.After))
		}
		rows = append(rows, strings.Join(groups, ", "))
	}
	plan := planResume(g, stages, func(*job.Job) bool { return true })
	t.Logf("%d jobs took %v", count, time.Since(start))
	if planResume(g, stages, func(*job.Job) bool { return false }) != nil {
		t.Error("another user can resume the pipeline")
	}
	return fmt.Sprintf("%s; rerun %s for %d", strings.Join(rows, " / "), plan.Reruns[0].ID, plan.Blocked.Count)
}

func TestPipeline_GroupsAFan(t *testing.T) {
	const last = 10_002
	got := drawPipeline(t, last, 5, 7, func(id job.ID) (after []job.ID) {
		for on := job.ID(2); id == last && on < last; on++ {
			after = append(after, on)
		}
		if id > 1 && id < last {
			after = []job.ID{1}
		}
		return after
	})
	want := "1*1 succeeded[] / 2*3 succeeded[1], 5*1 failed[1], 6*9995 waiting[1], 7*1 waiting[1] / 10002*1 never[2 5 6 7]; rerun 5 for 1"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestPipeline_ShortensAChain(t *testing.T) {
	got := drawPipeline(t, 10_000, 500, 1, func(id job.ID) []job.ID {
		if id == 1 {
			return nil
		}
		return []job.ID{id - 1}
	})
	want := "1*1 succeeded[] / 2*498 succeeded[1] / 500*1 failed[2] / 501*9499 never[500] / 10000*1 never[501]; rerun 500 for 9500"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
