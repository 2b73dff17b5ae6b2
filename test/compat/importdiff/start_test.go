//go:build full

package importdiff

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// TestGeneratorsStart imports each configuration with the muster command and starts a development
// cluster from the result.
func TestGeneratorsStart(t *testing.T) {
	for generator, defaultPartition := range map[string]string{
		"cyclecloud": "hpc*", "deepops": "batch*", "parallelcluster": "spot*", "slinky": "all*", "slurm-gcp": "debug*",
	} {
		t.Run(generator, func(t *testing.T) {
			imported := filepath.Join(t.TempDir(), "cluster.toml")
			source := filepath.Join("testdata", "generators", generator, "slurm.conf")
			command := exec.Command(filepath.Join(cluster.BinDir(t), "muster"), "migrate", "conf", "--zone=UTC", "--output="+imported, source)
			if report, err := command.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, report)
			}
			c := cluster.Up(t, "--conf", imported)
			partitions := strings.Fields(c.MustRun(t.TempDir(), "sinfo", "--noheader", "--format=%P"))
			if !slices.Contains(partitions, defaultPartition) {
				t.Errorf("sinfo lists the partitions %v, want %s among them", partitions, defaultPartition)
			}
		})
	}
}
