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

func TestGRESCounts_HaveTheSuffixesOfJobOptions(t *testing.T) {
	for text, want := range map[string]string{
		"disk:2k": "disk:2048", "disk:ssd:2KB": "disk:ssd:2000", "gpu:2080ti": "gpu:2080ti:1", "hugepages:1GB": "hugepages:1GB:1",
	} {
		if got, err := parseGRESItem(text); err != nil || got.String() != want {
			t.Errorf("%s: got %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"disk:", "disk:0", "disk:1.5G", "disk:16t", "disk:9000P"} {
		if got, err := parseGRESItem(text); err == nil {
			t.Errorf("%s was accepted as %v", text, got)
		}
	}
}
