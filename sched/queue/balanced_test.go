package queue

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/priority"
)

func TestHeadStart(t *testing.T) {
	for _, c := range []struct {
		limit job.Minutes
		size  int64
		want  job.Time
	}{
		{1, 0, 60 * hour},
		{1, wholePartition, 6 * hour},
		{10, 0, 6 * hour},
		{60, 0, hour},
		{60, wholePartition, 6 * minute},
		{61, 0, 0},
		{job.Unlimited, 0, 0},
	} {
		if got := headStart(c.limit, c.size); got != c.want {
			t.Errorf("headStart(%d, %d) = %d, want %d", c.limit, c.size, got, c.want)
		}
	}
}

func TestBalanced_Order(t *testing.T) {
	for _, c := range []struct {
		name string
		jobs []testJob
		want []job.ID
	}{
		{"shorter first", []testJob{{limit: 600, waited: minute}, {limit: 60}, {limit: 1}}, []job.ID{3, 2, 1}},
		{"smaller first", []testJob{{limit: 10, gpusPerNode: 8}, {limit: 10, gpusPerNode: 1}}, []job.ID{2, 1}},
		{"equal jobs by ID", []testJob{{limit: 10}, {limit: 10}}, []job.ID{1, 2}},
		{"waiting outweighs a head start", []testJob{{limit: 600, waited: 6 * hour}, {limit: 10}}, []job.ID{1, 2}},
		{"no limit is long", []testJob{{}, {limit: 600}, {limit: 60}}, []job.ID{3, 1, 2}},
		{
			"long jobs by time waited",
			[]testJob{{limit: 1440, nodes: 4, gpusPerNode: 8, waited: second}, {limit: 120, gpusPerNode: 1}, {limit: 7200, waited: minute}},
			[]job.ID{3, 1, 2},
		},
		{"a job that is not eligible has not waited", []testJob{{limit: 600, waited: testNow}, {limit: 600, waited: second}}, []job.ID{2, 1}},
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

// Only a short job of the same priority overtakes, and only if it arrives within 60 hours. This
// bounds the work that can get ahead of a job.
func TestBalanced_OvertakingIsBounded(t *testing.T) {
	v := newTestView(partition.OrderBalanced, 4)
	rapid.Check(t, func(t *rapid.T) {
		jobs := anyQueue.Draw(t, "jobs")
		order := orderOf(v, jobs)
		for position, id := range order {
			ahead := jobs[id-1]
			for _, other := range order[position+1:] {
				behind := jobs[other-1]
				later := behind.waited - ahead.waited
				mayOvertake := ahead.limit <= 60 && later <= 60*hour
				if ahead.priority < behind.priority || ahead.priority == behind.priority && later > 0 && !mayOvertake {
					t.Fatalf("%+v is ahead of %+v", ahead, behind)
				}
			}
		}
	})
}

// The order depends neither on the time nor on the queues that the Builder has seen, although
// their classes had the same numbers.
func TestBalanced_OrderIsStable(t *testing.T) {
	v := newTestView(partition.OrderBalanced, 4)
	reused := NewBuilder(v)
	rapid.Check(t, func(t *rapid.T) {
		want := orderOf(v, anyQueue.Draw(t, "jobs"))
		for _, now := range []job.Time{testNow, testNow + 100*hour} {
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
