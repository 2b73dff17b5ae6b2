//go:build full

package failover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/test/framework/cluster"
)

// statedDefaults ends the cluster files of the Helm chart and the Ansible example of release 0.1.0.
const statedDefaults = `tres_billing_weights = ["cpu=1", "mem=0.125G", "gres/gpu=8"]
[policy]
def_mem_per_cpu = "1000M"
propagate_except = ["MEMLOCK"]
order = "balanced"
def_share_per_gpu = true
gpu_node_reserves = true
mem_spec_percent = 5
send_user_signal = true
[priority]
take_turns = true
billing = "MAX_TRES"
[gres]
one_node = true
`

// The chart applies its file with the new commands before it upgrades the controllers, and again afterward.
func TestUpgrade_KeepsTheDefaultsOfTheRelease(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root, because the files name no administrators")
	}
	olderBin, newerBin := cluster.ReleaseBinDir(t), cluster.BinDir(t)
	t.Setenv("MUSTER_BIN", olderBin)
	for name, tc := range map[string]struct{ stated, key, want string }{
		"shipped file":      {statedDefaults, "defaults = \"keep\"\n", "order=balanced,take_turns,def_share_per_gpu,gpu_node_reserves,one_node,mem_spec_percent=5\n"},
		"hand-written file": {"", "", "order=slurm\n"},
	} {
		t.Run(name, func(t *testing.T) {
			b := &upgradeBed{testBed: &testBed{t: t, dir: t.TempDir()}}
			first := b.writeFile("first.toml", "[[node]]\nnames = \"n1\"\ncpus = 2\nmemory = 4000\n[[partition]]\nname = \"main\"\n"+tc.stated)
			older := cluster.Up(t, "--controllers", "1", "--conf", first)
			newer := *older
			newer.Bin = newerBin
			next := b.writeFile("next.toml", tc.key+strings.Replace(b.readFile(filepath.Join(older.Dir, "cluster.toml")), tc.stated, "", 1))
			applyAfter := func(release *cluster.Cluster, daemons ...string) {
				t.Helper()
				for _, daemon := range daemons {
					release.Kill(daemon)
					release.Start(daemon)
				}
				var applied v1.ConfigDiff
				if b.runJSON(&newer, &applied, "conf", "apply", next); len(applied.Changes) > 0 {
					t.Fatalf("the file changes %q", applied.Changes)
				}
			}
			applyAfter(older)
			applyAfter(&newer, "ctld/c1")
			applyAfter(older, "ctld/c1")
			applyAfter(&newer, "ctld/c1", "noded/n1", "login", "gateway")
			newer.MustRun(b.dir, "srun", "true")
			newer.MustRun(b.dir, "muster", "upgrade", "finalize")
			applyAfter(&newer)
			if config := newer.MustRun(b.dir, "scontrol", "show", "config"); !strings.Contains(config, "= "+tc.want) {
				t.Errorf("the settings are not %s%s", tc.want, config)
			}
		})
	}
}
