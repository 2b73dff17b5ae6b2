package priority

import (
	"math"
	"testing"

	"muster/partition"
)

func TestMultifactor(t *testing.T) {
	weights := &partition.Priority{Age: 1000, FairShare: 10000, JobSize: 100, Partition: 10, QOS: 1000, Assoc: 1, MaxAge: 100}
	cases := []struct {
		name string
		m    Inputs
		site int32
		nice int32
		want uint32
	}{
		{"nothing", Inputs{}, 0, 0, 1},
		{"half the age", Inputs{Accrue: 1000, Now: 51000}, 0, 0, 500},
		{"age is capped", Inputs{Accrue: 1000, Now: 999000}, 0, 0, 1000},
		{"not yet eligible", Inputs{Accrue: 0, Now: 999000}, 0, 0, 1},
		{"fair share", Inputs{FairShare: One / 4}, 0, 0, 2500},
		{"size", Inputs{CPUs: 8, TotalCPUs: 32}, 0, 0, 25},
		{"QOS", Inputs{QOSPriority: 50, MaxQOS: 100}, 0, 0, 500},
		{"partition and association", Inputs{PartFactor: 3, MaxPart: 3, AssocPriority: 2, MaxAssoc: 2}, 0, 0, 11},
		{"the sum is rounded, not its parts", Inputs{QOSPriority: 2, MaxQOS: 3, PartFactor: 1, MaxPart: 3}, 0, 0, 670},
		{"nice takes away", Inputs{FairShare: One}, 0, 10, 9990},
		{"nice never holds", Inputs{}, 0, math.MaxInt32, 1},
		{"negative nice and site add", Inputs{}, 7, -5, 12},
		{"negative site factor", Inputs{FairShare: One}, -100, 0, 9900},
		{"no overflow", Inputs{}, math.MaxInt32, math.MinInt32, 4294901759},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := ComputeFactors(&c.m, weights)
			if got := Multifactor(&f, weights, nil, c.site, c.nice); got != c.want {
				t.Errorf("priority %d, want %d (%+v)", got, c.want, f)
			}
		})
	}
	small := *weights
	small.FavorSmall = true
	if f := ComputeFactors(&Inputs{CPUs: 8, TotalCPUs: 32}, &small); f.JobSize != One/4*3 {
		t.Errorf("small jobs are favoured by %d", f.JobSize)
	}
}
