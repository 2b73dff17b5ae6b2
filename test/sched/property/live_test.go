package property

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// partitionsOfTopologies gives each topology of mixedConfig a use, without which a new cluster refuses it. No job runs there.
const partitionsOfTopologies = `
[[partition]]
name = "net"
topology = "net"
[[partition]]
name = "racks"
topology = "racks"
`

// srun reads the job's options from its environment, so an srun without options must be able to
// run in any allocation.
func TestSrun_WithoutOptionsRunsInAnyAllocation(t *testing.T) {
	dir := t.TempDir()
	jobs := 40
	if os.Getenv("MUSTER_FULL") != "" {
		jobs = 800
	}
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, fmt.Appendf(nil, mixedConfig, 2, "", partitionsOfTopologies), 0o644); err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--conf", conf)
	r := rand.New(rand.NewPCG(1, 1))
	list := []options{{"gpus": 2, "ntasks": 4, "ntasks-per-gpu": 2, "cpus-per-task": 2}}
	for range jobs {
		list = append(list, randomOptions(r))
	}
	for _, o := range list {
		for _, name := range []string{"mem", "mem-per-cpu", "mem-per-gpu"} {
			if o.has(name) {
				o[name] = max(o[name], 100) // real processes need some memory
			}
		}
		out := c.Run(t.Context(), dir, "", "sbatch", append(o.args(), "--wait", "-o", "out", "-e", "err", "--wrap", "srun printenv SLURM_PROCID")...)
		ranks, _ := os.ReadFile(filepath.Join(dir, "out")) // a missing file fails the task count below
		tasks := len(strings.Fields(string(ranks)))
		want := max(o["ntasks"], o["nodes"]*o["ntasks-per-node"])
		if out.Code != 0 || tasks == 0 || want > 0 && tasks != want {
			text, _ := os.ReadFile(filepath.Join(dir, "err"))
			t.Errorf("srun failed in job %v: %d tasks, stderr %q", o, tasks, out.Stderr+string(text))
		}
	}
}
