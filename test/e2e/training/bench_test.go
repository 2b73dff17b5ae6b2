package training

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// benchConfig leaves all timers at their defaults.
const benchConfig = `
[[node]]
names = "n[1-5]"
cpus = 2
memory = 2000
gres = ["gpu:1"]
[[partition]]
name = "main"
default = true
[[partition]]
name = "leased"
fence = "lease"
`

const (
	benchTasks = 4
	// benchScript's tasks never notice a fault, so Muster must detect it and stop them.
	benchScript = `srun sh -c 'echo $SLURMD_NODENAME >> started; exec sleep 3600'`
	// benchTimeout exceeds the default node_timeout.
	benchTimeout = 10 * time.Minute
)

// BenchmarkRecovery measures the time from a fault on one node of a four-node job until all of its
// tasks run again. Each iteration starts a cluster, so use a fixed count such as -benchtime 5x.
func BenchmarkRecovery(b *testing.B) {
	xid := func(c *cluster.Cluster) { c.Fault("n2", "xid", "--code", "79") }
	silence := func(c *cluster.Cluster) { c.Fault("n2", "silent") }
	kill := func(c *cluster.Cluster) { c.Kill("node/n2") }
	for _, bc := range []struct {
		name    string
		options string
		inject  func(*cluster.Cluster)
	}{
		{"xid/restart-job", "--on-node-fail=restart-job --spare-nodes=1", xid},
		{"xid/restart-step", "--on-node-fail=restart-step --spare-nodes=1", xid},
		{"silent/restart-job", "--on-node-fail=restart-job --spare-nodes=1", silence},
		{"killed/restart-job", "--on-node-fail=restart-job --spare-nodes=1", kill},
		{"killed/lease-requeue", "--requeue --partition=leased", kill},
		{"killed/default-requeue", "--requeue", kill},
	} {
		b.Run(bc.name, func(b *testing.B) {
			var total, longest time.Duration
			for b.Loop() {
				took := measureRecovery(b, strings.Fields(bc.options), bc.inject)
				total += took
				longest = max(longest, took)
			}
			b.ReportMetric(0, "ns/op") // it would include the start of the cluster
			b.ReportMetric(total.Seconds()/float64(b.N), "s-mean")
			b.ReportMetric(longest.Seconds(), "s-max")
		})
	}
}

func measureRecovery(b *testing.B, options []string, inject func(*cluster.Cluster)) time.Duration {
	dir := b.TempDir()
	config := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(config, []byte(benchConfig), 0o644); err != nil {
		b.Fatal(err)
	}
	c := cluster.Up(b, "--controllers", "3", "--conf", config)
	defer c.Muster("dev", "down", "--dir", c.Dir) // before the next iteration
	c.MustRun(dir, "sbatch", append(options, "--nodes=4", "--gpus-per-node=1", "--wrap", benchScript)...)
	awaitStarts(b, dir, benchTasks)
	begin := time.Now()
	inject(c)
	awaitStarts(b, dir, 2*benchTasks)
	return time.Since(begin)
}

// awaitStarts waits until benchScript has started the given number of tasks in total.
func awaitStarts(b *testing.B, dir string, want int) {
	deadline := time.Now().Add(benchTimeout)
	for {
		nodes, _ := os.ReadFile(filepath.Join(dir, "started")) // the first task creates it
		if strings.Count(string(nodes), "\n") >= want {
			return
		}
		if time.Now().After(deadline) {
			b.Fatalf("tasks have started on %q, want %d starts", strings.Fields(string(nodes)), want)
		}
		time.Sleep(5 * time.Millisecond)
	}
}
