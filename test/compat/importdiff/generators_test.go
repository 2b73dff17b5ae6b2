package importdiff

import (
	"path/filepath"
	"testing"
)

func TestGenerators(t *testing.T) {
	for generator, fields := range map[string][]struct{ record, field, want string }{
		"parallelcluster": {
			{"node gpu-dy-p4d-4", "State", "IDLE+CLOUD+POWERED_DOWN"},
			{"node gpu-dy-p4d-4", "Gres", "gpu:a100:8"},
			{"partition spot", "TotalCPUs", "40"},
			{"config", "SuspendExcNodes", "spot-st-c5xl-[1-1]"},
		},
		"slurm-gcp": {
			{"node hpc-a2nodeset-1", "CPUTot", "12"},
			{"partition x-login", "TotalNodes", "0"},
			{"partition x-login", "RootOnly", "YES"},
			{"partition a2", "PowerDownOnIdle", "YES"},
			{"config", "TopologyPlugin", "topology/tree"},
		},
		"cyclecloud": {
			{"node cc-eastus-htc-1", "CPUTot", "1"},
			{"node cc-eastus-gpu-1", "State", "FUTURE"},
			{"partition dynamic", "Default", "NO"},
			{"partition hpc", "Default", "YES"},
		},
		"slinky": {
			{"partition all", "TotalNodes", "0"},
			{"config", "MaxNodeCount", "1024"},
		},
		"deepops": {
			{"node dgx01.cluster.example", "CPUTot", "256"},
			{"node dgx02", "NodeAddr", "dgx02.ib.cluster.example"},
		},
	} {
		t.Run(generator, func(t *testing.T) {
			shown, _ := importAndShow(t, filepath.Join("testdata", "generators", generator, "slurm.conf"))
			records := shown.records()
			for _, f := range fields {
				if got := records[f.record][f.field]; got != f.want {
					t.Errorf("%s: %s is %q, want %q", f.record, f.field, got, f.want)
				}
			}
		})
	}
}
