package dev

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"muster/conf"
	"muster/conf/settings"
	"muster/noded/host/cgroup"
)

// A file imported from Slurm often has two controllers and the user of another host.
func TestAdaptConfig_ImportedFile(t *testing.T) {
	const text = `user = "no-such-user"
[[controller]]
name = "primary"
[[controller]]
name = "backup"
votes = false
`
	path := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	adapted, err := adaptConfig(Options{Conf: path})
	if err != nil {
		t.Fatal(err)
	}
	file, err := conf.Parse("adapted", adapted)
	if err != nil {
		t.Fatal(err)
	}
	if file.User != "" || len(file.Controllers) != 2 || file.Controllers[1].Voter {
		t.Errorf("want no user and a non-voting second controller:\n%s", adapted)
	}
}

func TestNodeSize_FitsLimits(t *testing.T) {
	for _, c := range []struct {
		nodes     int
		allowance cgroup.Allowance
		cpus      int
		memoryMB  uint64
	}{
		{4, cgroup.Allowance{}, 8, 4000},
		{64, cgroup.Allowance{}, 8, 1000},
		{4, cgroup.Allowance{Quota: 2, MemoryMB: 1024}, 2, 256},
		{4, cgroup.Allowance{Quota: 16, MemoryMB: 64000}, 8, 4000},
	} {
		if cpus, memoryMB := nodeSize(c.nodes, 8, 16000, c.allowance); cpus != c.cpus || memoryMB != c.memoryMB {
			t.Errorf("%+v: got %d CPUs and %d MB", c, cpus, memoryMB)
		}
	}
}

func TestGenerateConfig_LetsJobsShareNodesWithSlurmsDefaults(t *testing.T) {
	text, err := generateConfig(Options{Defaults: "slurm", CPUs: 4, MemoryMB: 2000})
	if err != nil {
		t.Fatal(err)
	}
	file, err := conf.ParseUnder("dev", text, settings.SlurmDefaults)
	if err != nil || file.Cluster.Policy.DefMemory.MB != 500 {
		t.Errorf("want 500 MB for each CPU; error: %v\n%s", err, text)
	}
}

func TestAdaptConfig_LetsTheCurrentUserAdminister(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(path, []byte("[[node]]\nnames = 'n1'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	adapted, err := adaptConfig(Options{Conf: path})
	if err != nil {
		t.Fatal(err)
	}
	file, err := conf.Parse("adapted", adapted)
	if err != nil {
		t.Fatal(err)
	}
	if got := file.Cluster.Policy.Permissions.Administrators; !slices.Equal(got, administrators()) {
		t.Errorf("got the administrators %v, want %v", got, administrators())
	}
}
