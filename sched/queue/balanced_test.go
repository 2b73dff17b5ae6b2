package queue

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/priority"
)

func TestBalanced_Order(t *testing.T) {
	for _, c := range []struct {
		name string
		jobs []testJob
		want []job.ID
	}{
		{"shorter first", []testJob{{limit: 600, waited: minute}, {limit: 60}, {limit: 1}}, []job.ID{3, 2, 1}},
		{"similar limits by ID", []testJob{{limit: 1440}, {limit: 1200}}, []job.ID{1, 2}},
		{"hours before days", []testJob{{limit: 1440, waited: 6 * hour}, {limit: 240}}, []job.ID{2, 1}},
		{"36 hours of waiting outweigh any limit", []testJob{{waited: 36 * hour}, {limit: 1}}, []job.ID{1, 2}},
		{"a wide job ages faster", []testJob{{limit: 600, waited: 12 * hour}, {limit: 600, nodes: 4, gpusPerNode: 8, waited: 12 * hour}, {limit: 1}}, []job.ID{2, 3, 1}},
		{"no limit is long", []testJob{{}, {limit: 600}, {limit: 60}}, []job.ID{3, 2, 1}},
		{"a job that is not eligible has not waited", []testJob{{limit: 600, waited: testNow}, {limit: 60}}, []job.ID{2, 1}},
		{"shortness adds to the priority", []testJob{{limit: 600, priority: 9000}, {limit: 600, priority: 100}, {limit: 60}}, []job.ID{1, 3, 2}},
		{"by limit behind an explicit priority", []testJob{{limit: 600, priority: 2, fixed: true}, {limit: 600}, {limit: 1}}, []job.ID{1, 3, 2}},
		{"a nice job passes no other", []testJob{{limit: 600}, {limit: 1, nice: 1}, {limit: 60}}, []job.ID{3, 1, 2}},
		{
			"a heterogeneous job is as long as its longest component",
			[]testJob{{limit: 600}, {limit: 1, components: []testJob{{limit: 600}}}, {limit: 1, components: []testJob{{limit: 5}}}},
			[]job.ID{3, 1, 2},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := orderOf(newTestView(partition.OrderBalanced, 4), c.jobs); !slices.Equal(got, c.want) {
				t.Errorf("got order %v, want %v", got, c.want)
			}
		})
	}
}

// Without multifactor priority, only explicit priorities differ. The others just number the jobs.
func TestBalanced_WithoutMultifactorPriority(t *testing.T) {
	v := newTestView(partition.OrderBalanced, 4)
	v.Policy.Priority.Multifactor = false
	got := orderOf(v, []testJob{
		{limit: 600, priority: priority.Top},
		{limit: 1, priority: priority.Top - 1},
		{limit: 600, priority: priority.Top + 1, fixed: true},
		{limit: 1, priority: 5, fixed: true},
	})
	if want := []job.ID{3, 2, 1, 4}; !slices.Equal(got, want) {
		t.Errorf("got order %v, want %v", got, want)
	}
}

var (
	anyLimit = rapid.OneOf(
		rapid.Map(rapid.Uint32Range(1, 70), func(n uint32) job.Minutes { return job.Minutes(n) }),
		rapid.SampledFrom([]job.Minutes{600, 1440, 7200, job.Unlimited}),
	)
	anyQueue = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) testJob {
		return testJob{
			limit:       anyLimit.Draw(t, "limit"),
			waited:      job.Time(rapid.IntRange(0, 100*60).Draw(t, "minutes waited")) * minute,
			nodes:       rapid.Uint32Range(1, 4).Draw(t, "nodes"),
			gpusPerNode: rapid.Uint64Range(0, 8).Draw(t, "GPUs"),
			priority:    rapid.Uint32Range(1, 2).Draw(t, "priority"),
			nice:        rapid.Int32Range(-2, 2).Draw(t, "nice"),
		}
	}), 2, 20)
)

func TestBalanced_LongerLimitNeverMovesAhead(t *testing.T) {
	v := newTestView(partition.OrderBalanced, 4)
	rapid.Check(t, func(t *rapid.T) {
		jobs := anyQueue.Draw(t, "jobs")
		i := rapid.IntRange(0, len(jobs)-1).Draw(t, "changed")
		before := slices.Index(orderOf(v, jobs), job.ID(i+1))
		jobs[i].limit = max(jobs[i].limit, anyLimit.Draw(t, "new limit"))
		if after := slices.Index(orderOf(v, jobs), job.ID(i+1)); after < before {
			t.Fatalf("job %d moved from position %d to %d", i+1, before, after)
		}
	})
}

// A job that has waited for 36 hours, or has a lower nice value, stays ahead of all the jobs with its nice
// value or a higher one that are behind it in Slurm's order.
func TestBalanced_OvertakingIsBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		jobs := anyQueue.Draw(t, "jobs")
		slurm := orderOf(newTestView(partition.OrderSlurm, 4), jobs)
		balanced := orderOf(newTestView(partition.OrderBalanced, 4), jobs)
		for position, id := range slurm {
			ahead := jobs[id-1]
			for _, other := range slurm[position+1:] {
				behind := jobs[other-1]
				isProtected := ahead.nice < behind.nice || ahead.nice == behind.nice && ahead.waited >= 36*hour
				if isProtected && slices.Index(balanced, other) < slices.Index(balanced, id) {
					t.Fatalf("%+v has passed %+v", behind, ahead)
				}
			}
		}
	})
}

// The order depends neither on the time within an hour nor on the queues that the Builder has seen,
// although their classes had the same numbers.
func TestBalanced_OrderIsStable(t *testing.T) {
	v := newTestView(partition.OrderBalanced, 4)
	reused := NewBuilder(v)
	rapid.Check(t, func(t *rapid.T) {
		want := orderOf(v, anyQueue.Draw(t, "jobs"))
		for _, now := range []job.Time{testNow, testNow + hour - 1} {
			if got := buildOrder(reused, v, now); !slices.Equal(got, want) {
				t.Fatalf("at %d: got order %v, want %v", now, got, want)
			}
		}
	})
}

// BenchmarkBuild orders 100,000 jobs of 20,000 classes, half of them short, on 10,000 nodes.
func BenchmarkBuild(b *testing.B) {
	const classes = 20_000
	jobs := make([]testJob, 100_000)
	for i := range jobs {
		class := i % classes
		jobs[i] = testJob{
			limit:       job.Minutes(1 + class%120),
			nodes:       1 << (class % 7),
			gpusPerNode: uint64(class % 9),
			waited:      job.Time(len(jobs)-i) * second,
		}
	}
	v := newTestView(partition.OrderBalanced, 10_000)
	setPending(v, jobs)
	for i := range v.Pending {
		v.Pending[i].Class = v.Pending[i%classes].Class
		v.Pending[i].ClassNumber = v.Pending[i%classes].ClassNumber
	}
	b.Run("cold", func(b *testing.B) {
		for b.Loop() {
			NewBuilder(v).Build(v, testNow)
		}
	})
	b.Run("warm", func(b *testing.B) {
		builder := NewBuilder(v)
		builder.Build(v, testNow)
		for b.Loop() {
			builder.Build(v, testNow)
		}
	})
}
