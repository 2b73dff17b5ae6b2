package conf

import "testing"

// Without indexes, a job would not get the variables that list its devices.
func TestInventory_IndexesAcceleratorsWithoutFiles(t *testing.T) {
	got := parse(t, `[[node]]
names = "n1"
cpus = 1
memory = 1
gres = ["npu:2", "tpu:1", "bandwidth:4"]
[gres]
visible = { tpu = "TPU_VISIBLE_CHIPS" }`).Cluster.Nodes[0].GRES
	if len(got.Devices) != 3 || len(got.Counts) != 1 {
		t.Errorf("devices %v, counts %v; want only bandwidth among the counts", got.Devices, got.Counts)
	}
}
