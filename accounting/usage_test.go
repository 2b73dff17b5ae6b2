package accounting

import (
	"testing"

	"muster/job"
	"muster/partition"
)

func TestSetBilling(t *testing.T) {
	const unit = partition.BillingUnit
	weights := []job.TRESWeight{{TRES: "cpu", Weight: unit}, {TRES: "mem", Weight: unit / 4 / 1024}, {TRES: "gres/gpu", Weight: 2*unit + unit/2}, {TRES: "license/x", Weight: 3 * unit}}
	a := job.Allocation{CPUs: 3, MemoryMB: 1000, Licenses: []job.License{{Name: "x", Count: 2}},
		Nodes: []job.Share{{GRES: []job.GRESShare{{Name: "gpu", Count: 1}}}, {GRES: []job.GRESShare{{Name: "gpu", Count: 2}}}}}
	// Weighted terms: cpu 3, mem 0.244140625, gpu 7.5, license 6.
	for _, c := range []struct {
		name    string
		weights []job.TRESWeight
		rule    job.BillingRule
		whole   uint64
		rest    uint64 // in 1/unit
	}{
		{"no weights: CPUs", nil, job.BillMax, 3, 0},
		{"sum", weights, job.BillSum, 16, unit*3/4 - 6144000},
		{"largest node TRES plus global TRES", weights, job.BillMax, 13, unit / 2},
		{"gres added to the highest", weights, job.BillMaxAndGRES, 16, unit / 2},
	} {
		b := a
		SetBilling(&b, c.weights, c.rule)
		if b.Billing != c.whole || b.BillingFraction != c.rest {
			t.Errorf("%s: got %d and %d parts, want %d and %d", c.name, b.Billing, b.BillingFraction, c.whole, c.rest)
		}
	}
}

func TestUsage_AddAndSub(t *testing.T) {
	a := AllocationUsage(alloc(2), 10)
	if a.Raw != (TRESSeconds{}) || a.Get("cpu") != NewTRESSeconds(2, 10) || a.Get("mem") != NewTRESSeconds(100, 10) || a.Get("gres/gpu:a") != NewTRESSeconds(1, 10) || a.Wall != NewTRESSeconds(1, 10) {
		t.Errorf("got %+v", a)
	}
	b := a.Clone()
	b.Add(&Usage{Raw: NewTRESSeconds(1, 1), TRES: []TRESUsage{{"aaa", NewTRESSeconds(5, 1)}, {"cpu", NewTRESSeconds(1, 1)}}})
	if b.Get("cpu") != NewTRESSeconds(21, 1) || b.Get("aaa") != NewTRESSeconds(5, 1) || b.Get("billing") != NewTRESSeconds(1, 1) {
		t.Errorf("got %+v", b)
	}
	if a.Get("cpu") != NewTRESSeconds(2, 10) {
		t.Error("Clone shares its TRES list")
	}
	b.Sub(&Usage{Raw: NewTRESSeconds(1, 1), TRES: []TRESUsage{{"aaa", NewTRESSeconds(9, 1)}, {"cpu", NewTRESSeconds(1, 1)}}})
	b.Sub(&a)
	if !b.IsZero() {
		t.Errorf("got %+v, want zero usage", b)
	}
}
