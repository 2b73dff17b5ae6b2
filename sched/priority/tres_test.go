package priority

import (
	"reflect"
	"testing"

	"muster/accounting"
	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/test/framework/accounts"
)

// The job requests 2 of 8 CPUs, 1 of 8 GPUs, 400 of 8,000 MB, 1 of 2 nodes and 1 of 4 licenses.
func TestRank_TRESWeights(t *testing.T) {
	p := &partition.Partition{Name: "debug", Nodes: []job.NodeID{1, 2}}
	node := &partition.Node{Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 4000}}
	for i := range 4 {
		node.GRES.Devices = append(node.GRES.Devices, gres.Device{Name: "gpu", Type: "a100", Index: i})
	}
	weigh := func(list ...job.TRESWeight) *Ranker {
		r := New(&partition.Priority{Multifactor: true, MaxAge: 1, TRES: list}, []*partition.Partition{p}, 8, accounts.RegistryWithQOS(t, accounting.QOS{}), wholeShare{})
		cluster := &settings.Cluster{Licenses: []partition.License{{Name: "foo", Total: 4}}}
		cluster.Policy.DefMemory = job.Memory{Per: job.MemoryPerCPU, MB: 200}
		r.MeasurePartitions(cluster, cluster.Licenses, func(job.NodeID) *partition.Node { return node })
		return r
	}
	j := &job.Job{Owner: &job.Owner{User: "root"}, Account: "root", QOS: "q", Request: &job.Request{Partitions: []string{"debug"},
		Size: job.Size{MinCPUs: 2}, Licenses: "foo:1", GRES: job.GRESRequest{PerJob: gres.Spec{{Name: "gpu", Count: 1}}}}}
	for _, x := range []struct {
		weight   job.TRESWeight
		want     uint32
		quotient uint64
	}{
		{job.TRESWeight{TRES: "cpu", Weight: 1_000_000}, 250, 25},
		{job.TRESWeight{TRES: "mem", Weight: 2_000_000}, 100, 5},
		{job.TRESWeight{TRES: "node", Weight: 500_000}, 250, 50},
		{job.TRESWeight{TRES: "gres/gpu", Weight: 1_000_000}, 125, 13},
		{job.TRESWeight{TRES: "license/foo", Weight: 100_000}, 25, 25},
	} {
		got := weigh(x.weight).Rank(j, 0)
		if got.Priority != x.want || len(got.TRES) != 1 || got.TRES[0].Hundredths() != x.quotient {
			t.Errorf("%s: priority %d of %+v, want %d", x.weight.TRES, got.Priority, got.TRES, x.want)
		}
	}
	both := weigh(job.TRESWeight{TRES: "cpu", Weight: 10_500}, job.TRESWeight{TRES: "gres/gpu:h100", Weight: 1000}, job.TRESWeight{TRES: "node", Weight: 10_000}).Rank(j, 0)
	if names := []string{both.TRES[0].Name, both.TRES[1].Name}; len(both.TRES) != 2 || !reflect.DeepEqual(names, []string{"cpu", "node"}) || both.Priority != 7 {
		t.Errorf("priority %d of %+v, want 7 of cpu and node", both.Priority, both.TRES)
	}
}
