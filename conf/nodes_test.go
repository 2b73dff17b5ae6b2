package conf

import "testing"

// Without numbers a job would get none of the variables that name its devices.
func TestAcceleratorsHaveNumbersWithoutFiles(t *testing.T) {
	got := parse(t, `[[node]]
names = "n1"
cpus = 1
memory = 1
gres = ["npu:2", "tpu:1", "bandwidth:4"]
[gres]
visible = { tpu = "TPU_VISIBLE_CHIPS" }`).Cluster.Nodes[0].Gres
	if len(got.Devices) != 3 || len(got.Counts) != 1 {
		t.Errorf("numbered %v, counted %v; want only the bandwidth counted", got.Devices, got.Counts)
	}
}
