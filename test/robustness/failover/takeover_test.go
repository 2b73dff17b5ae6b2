package failover

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// BenchmarkTakeover repeatedly kills the leader and measures how long an sbatch issued immediately
// afterward takes to be acknowledged. Run it with -benchtime=20x for 20 kills.
func BenchmarkTakeover(b *testing.B) {
	c := cluster.Up(b, "--controllers", "3", "--nodes", "1")
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	dir := b.TempDir()
	submit := func() {
		if o := c.Run(ctx, dir, "", "sbatch", "-o", "/dev/null", "--wrap", "true"); o.Code != 0 {
			b.Fatalf("sbatch: exit code %d: %s", o.Code, o.Stderr)
		}
	}
	var latencies []time.Duration
	for b.Loop() {
		b.StopTimer()
		c.Start("")
		submit() // wait until the cluster accepts jobs again
		pid := c.PID(c.Leader())
		b.StartTimer()
		start := time.Now()
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			b.Fatal(err)
		}
		submit()
		latencies = append(latencies, time.Since(start))
	}
	slices.Sort(latencies)
	b.ReportMetric(float64(latencies[len(latencies)/2].Milliseconds()), "ms-median")
	b.ReportMetric(float64(latencies[0].Milliseconds()), "ms-min")
	b.ReportMetric(float64(latencies[len(latencies)-1].Milliseconds()), "ms-max")
}

// TestInteractiveJobsSurviveFailover checks that srun and salloc are unaffected by the leader's
// death: no output is lost, new steps start in the allocation, and exit codes are preserved.
func TestInteractiveJobsSurviveFailover(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "2", "--cpus", "4")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	gate := filepath.Join(t.TempDir(), "gate")
	count := fmt.Sprintf("i=0; until [ -e %s ]; do echo $i; i=$((i+1)); sleep 0.02; done; echo last $i; exit 3", gate)
	var running sync.WaitGroup
	outputs := make([]cluster.Output, 3)
	for i, command := range [][]string{
		{"srun", "--mem=50", "sh", "-c", count},
		{"salloc", "--mem=50", "sh", "-c", count},
		{"salloc", "--mem=50", "sh", "-c", fmt.Sprintf("until [ -e %s ]; do srun true || exit 9; echo done; done; exit 3", gate)},
	} {
		running.Go(func() { outputs[i] = c.Run(ctx, c.Dir, "", command[0], command[1:]...) })
	}
	poll.Until(t, "all three jobs are running", func() bool { return len(strings.Fields(c.MustRun(c.Dir, "squeue", "-h", "-t", "R", "-o", "%i"))) == 3 })
	for range 3 {
		c.Kill("ctld/" + c.Leader())
		submit(t, c)
		c.Start("")
	}
	if err := os.WriteFile(gate, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	running.Wait()
	for i, o := range outputs {
		if o.Code != 3 {
			t.Errorf("command %d: exit code %d, want 3: %s", i, o.Code, o.Stderr)
		}
		if i == 2 {
			continue
		}
		lines := strings.Split(strings.TrimSpace(o.Stdout), "\n")
		for n, line := range lines[:len(lines)-1] {
			if line != strconv.Itoa(n) {
				t.Fatalf("command %d: line %d is %q", i, n, line)
			}
		}
		if want := fmt.Sprintf("last %d", len(lines)-1); lines[len(lines)-1] != want {
			t.Errorf("command %d ends with %q, want %q", i, lines[len(lines)-1], want)
		}
	}
	checkNodesHealthy(t, c, c.Dir)
}
