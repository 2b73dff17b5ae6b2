package state

import (
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// withRecommendedMemory gives a cluster the recommended default of memory, of at most 1000 MB per CPU.
func withRecommendedMemory(c settings.Cluster) *Configure {
	c.Defaults = settings.RecommendedDefaults
	c.Policy.DefMemory = job.Memory{Per: job.MemoryPerCPU, MB: 1000}
	c.Policy.DefMemoryCeiling = 1000
	return &Configure{Cluster: c}
}

func (h *harness) wantDefaultMemory(when string, want uint64) {
	h.t.Helper()
	wantEqual(h.t, "default memory "+when, h.m.Snapshot().Cluster().Policy.DefMemory.MB, want)
}

func TestDefaultMemory_FitsTheNodesOfTheFile(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.must(&RaiseVersion{To: 2})
	listed := withRecommendedMemory(withTable(0, partition.Hardware{}).Cluster)
	h.must(listed)
	h.wantDefaultMemory("before x1 has reported", 1000)

	h.must(h.registerCmd("x1", 16))
	h.wantDefaultMemory("with 8000 MB for 16 CPUs", 500)
	h.must(listed)
	h.wantDefaultMemory("after the file is applied again", 500)

	without := withRecommendedMemory(dynamicCluster(10, "n1"))
	without.Force = true
	h.must(without)
	h.wantDefaultMemory("without x1", 1000)
	checkInvariants(t, h.m.Snapshot())
}

func TestDefaultMemory_FitsANodeThatJoinsOnlyIfNoneIsLarger(t *testing.T) {
	h := newDynamicHarness(t, 10)
	h.must(&RaiseVersion{To: 2})
	empty := withRecommendedMemory(dynamicCluster(10))
	empty.Force = true
	h.must(empty)
	h.addDynamic("small")
	h.must(h.registerCmd("small", 16))
	h.wantDefaultMemory("with only a small node", 500)
	h.addDynamic("large")
	h.wantDefaultMemory("with a larger one", 1000)
}
