package migrate

import (
	"os"
	"path/filepath"
	"testing"

	"muster/conf"
)

func TestInteractiveStep(t *testing.T) {
	path := filepath.Join(t.TempDir(), "slurm.conf")
	const text = `ClusterName=c
SlurmctldHost=h
LaunchParameters=enable_nss_slurm,use_interactive_step
InteractiveStepOptions="--interactive --pty $SHELL -l"
NodeName=n1 CPUs=2 RealMemory=1000
PartitionName=p Nodes=ALL
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := FromSlurm(path, "UTC")
	if err != nil {
		t.Fatal(err)
	}
	f, err := conf.Parse("c", r.File)
	if err != nil {
		t.Fatal(err)
	}
	if p := f.Cluster.Programs; !p.UseInteractiveStep || p.InteractiveStepOptions != "--interactive --pty $SHELL -l" {
		t.Errorf("the settings were not converted:\n%s", r.File)
	}
}
