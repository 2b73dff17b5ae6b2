package priority

import (
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/test/framework/accounts"
)

// wholeShare gives every association a fair-share factor of 1.
type wholeShare struct{}

// FairShare implements accounting.FairShareSource.
func (wholeShare) FairShare(*accounting.Association) accounting.Fraction { return accounting.One }

// thirdShare gives every association a fair-share factor of 1/3.
type thirdShare struct{}

// FairShare implements accounting.FairShareSource.
func (thirdShare) FairShare(*accounting.Association) accounting.Fraction { return accounting.One / 3 }

func TestRank_FairShare(t *testing.T) {
	r := New(&partition.Priority{Multifactor: true, FairShare: 9000}, nil, 8, accounts.RegistryWithQOS(t, accounting.QOS{}), thirdShare{})
	j := &job.Job{Owner: &job.Owner{User: "root"}, Account: "root", Request: &job.Request{}}
	if got := r.Rank(j, 0).Priority; got != 3000 {
		t.Errorf("a third of 9000: got %d", got)
	}
}

func TestRank(t *testing.T) {
	weights := &partition.Priority{Multifactor: true, QOS: 1000, FairShare: 10000, Partition: 100, JobSize: 40}
	parts := []*partition.Partition{{Name: "a", JobFactor: 1}, {Name: "b", JobFactor: 2}}
	r := New(weights, parts, 8, accounts.RegistryWithQOS(t, accounting.QOS{Priority: 50}), wholeShare{})
	for _, c := range []struct {
		account, qos string
		parts        []string
		cpus         uint32
		nice         int32
		want         uint32
	}{
		{"root", "q", []string{"b"}, 8, 0, 11140},
		{"root", "normal", []string{"b"}, 8, 0, 10140},
		{"root", "normal", []string{"a"}, 4, 0, 10070},
		{"root", "normal", []string{"a", "b"}, 4, 0, 10120}, // the best of its partitions
		{"none", "normal", []string{"a"}, 4, 0, 70},
		{"root", "q", []string{"b"}, 8, 140, 11000},
		{"none", "normal", []string{"a"}, 4, 500, 1},
	} {
		j := &job.Job{Owner: &job.Owner{User: "root"}, Account: c.account, QOS: c.qos, Request: &job.Request{Partitions: c.parts, Size: job.Size{MinCPUs: c.cpus}, Nice: c.nice}}
		if got := r.Rank(j, 0).Priority; got != c.want {
			t.Errorf("%+v: got %d, want %d", c, got, c.want)
		}
	}
}

// The expected values come from Slurm's sprio for the same job.
func TestBreakdown(t *testing.T) {
	parts := []*partition.Partition{{Name: "a", JobFactor: 1}, {Name: "b", JobFactor: 3}}
	r := New(&partition.Priority{Multifactor: true, Partition: 3000, JobSize: 1000}, parts, 32, accounting.NewRegistry(), wholeShare{})
	r.Nodes = 2
	j := &job.Job{Owner: &job.Owner{}, Request: &job.Request{Partitions: []string{"a", "b"}, Size: job.Size{MinCPUs: 1}}}
	rank := r.Rank(j, 0)
	j.Priority = rank.Priority
	j.PriorityOffsets = rank.Offsets
	for part, want := range map[string][3]uint64{"a": {1265, 266, 1000}, "b": {3265, 266, 3000}} {
		s := r.Breakdown(j, part, 0)
		if got := [3]uint64{uint64(s.Priority), Points(s.Factors.JobSize, 1000), Points(s.Factors.Partition, 3000)}; got != want {
			t.Errorf("in %s priority, size and partition are %v, want %v", part, got, want)
		}
	}
}
