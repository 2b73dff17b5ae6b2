package fit

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/sched/internal/schedtest"
	"muster/sched/profile"
)

func TestBounds_KeepOnlyStrongest(t *testing.T) {
	withCores := func(cores int64) size {
		return size{perNode: profile.Amount{Cores: cores}, nodes: 1, duration: 10}
	}
	small := bound{size: withCores(2), notBefore: 5}
	large := bound{size: withCores(4), notBefore: 5}

	var list bounds
	for _, b := range []bound{large, small, large} {
		list.add(b)
	}
	if want := (bounds{small}); !slices.Equal(list, want) {
		t.Errorf("bounds = %+v, want %+v", list, want)
	}
	if got := list.notBefore(&large.size); got != 5 {
		t.Errorf("bound of a larger job = %d, want 5", got)
	}
	if got := list.notBefore(new(withCores(1))); got != 0 {
		t.Errorf("bound of a smaller job = %d, want none", got)
	}
}

func TestBounds_LimitLength(t *testing.T) {
	var list bounds
	for i := range int64(2 * maxBounds) { // no size is within another
		list.add(bound{size: size{perNode: profile.Amount{Cores: 1000 - i, MemoryMB: i}}, notBefore: job.Time(1 + i)})
	}
	if len(list) != maxBounds {
		t.Errorf("kept %d bounds, want %d", len(list), maxBounds)
	}
}

// The bounds are sound only if a job fits wherever a job of a larger size does.
func TestSize_SmallerJobFitsWhereLargerFits(t *testing.T) {
	compared := 0
	rapid.Check(t, func(t *rapid.T) {
		f := drawFinder(t, true)
		queries := drawQueries(t, f)
		for _, large := range queries {
			largeSize, ok := large.size()
			if !ok || !fitsAt(f, large, f.now) {
				continue
			}
			for _, small := range queries {
				smallSize, ok := small.size()
				if !ok || small == large || small.set != large.set || !smallSize.within(&largeSize) {
					continue
				}
				compared++
				if !fitsAt(f, small, f.now) {
					t.Fatalf("%+v fits, but the smaller %+v does not", large.request(), small.request())
				}
			}
		}
	})
	if !testing.Short() && compared == 0 {
		t.Error("no sizes were comparable")
	}
}

func TestSize_Within(t *testing.T) {
	base := size{perNode: profile.Amount{Cores: 2, MemoryMB: 100, GPUs: 1}, nodes: 2, duration: 10}
	tests := map[string]func(*size){
		"cores":       func(s *size) { s.perNode.Cores++ },
		"memory":      func(s *size) { s.perNode.MemoryMB++ },
		"GPUs":        func(s *size) { s.perNode.GPUs++ },
		"GPU type":    func(s *size) { s.gpuType = "a100" },
		"whole nodes": func(s *size) { s.wholeNodes = true },
		"nodes":       func(s *size) { s.nodes++ },
		"duration":    func(s *size) { s.duration++ },
	}
	for name, enlarge := range tests {
		t.Run(name, func(t *testing.T) {
			larger := base
			enlarge(&larger)
			if !base.within(&larger) {
				t.Errorf("%+v is not within %+v", base, larger)
			}
			if larger.within(&base) {
				t.Errorf("%+v is within %+v", larger, base)
			}
		})
	}
}

// Whether these jobs fit depends on more than their smallest share of a node.
func TestSize_UndefinedForIncomparableJobs(t *testing.T) {
	tests := map[string]job.Request{
		"total of tasks": {Size: job.Size{Tasks: 12}},
		"total of GPUs":  {GRES: job.GRESRequest{PerJob: gres.Spec{{Name: "gpu", Count: 6}}}},
		"licenses":       {Licenses: "foo"},
		"required node":  {Placement: job.Placement{Nodes: []string{"n2"}}},
		"contiguous":     {Size: job.Size{MinNodes: 2, MaxNodes: 2}, Placement: job.Placement{Contiguous: true}},
	}
	f := newTestFinder(schedtest.NewView(4, 8), true)
	for name, r := range tests {
		if s, ok := queryOf(f, &r).size(); ok {
			t.Errorf("%s: size = %+v, want none", name, s)
		}
	}
}
