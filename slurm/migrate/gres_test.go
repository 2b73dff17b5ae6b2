package migrate

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"muster/conf"
)

func TestGPUDefaultsAndNoConsume(t *testing.T) {
	path := filepath.Join(t.TempDir(), "slurm.conf")
	text := `ClusterName=c
SlurmctldHost=ctl
GresTypes=gpu,bandwidth,site
DefCpuPerGPU=8
DefMemPerGPU=4000
NodeName=n1 CPUs=16 RealMemory=8000 Gres=gpu:2,bandwidth:lustre:no_consume:4G,site:no_consume:1
PartitionName=p Nodes=n1 Default=YES DefCpuPerGPU=2 DefMemPerGPU=100
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := FromSlurm(path, "UTC")
	if err != nil {
		t.Fatal(err)
	}
	f, err := conf.Parse("imported", r.File)
	if err != nil {
		t.Fatal(err)
	}
	c := &f.Cluster
	inventory := &c.Nodes[0].GRES
	got := []string{c.Policy.GPUDefaults.String(), c.Partitions[0].GPUDefaults.String(), inventory.Totals().String()}
	want := []string{"DefCpuPerGPU=8,DefMemPerGPU=4000", "DefCpuPerGPU=2,DefMemPerGPU=100", "bandwidth:lustre:4294967296,gpu:2,site:1"}
	if !slices.Equal(got, want) || !slices.Equal(inventory.NoConsume, []string{"bandwidth", "site"}) {
		t.Errorf("got %q with non-consumable %q, want %q with bandwidth and site", got, inventory.NoConsume, want)
	}
}
