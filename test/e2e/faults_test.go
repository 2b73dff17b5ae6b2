package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// injectedFault is a fault of muster dev fault and the condition that it must raise.
type injectedFault struct {
	args []string
	want nodeCondition
}

// nodeCondition is the part of a condition in muster health --json that these tests check.
type nodeCondition struct {
	Check, Device, Action string
}

func injectedFaults() []injectedFault {
	return []injectedFault{
		{[]string{"xid", "--gpu=1", "--code=79"}, nodeCondition{"xid", "gpu1", "fail"}},
		{[]string{"gpu-lost", "--gpu=1"}, nodeCondition{"gpu-lost", "gpu1", "fail"}},
		{[]string{"ecc", "--gpu=1"}, nodeCondition{"ecc", "gpu1", "fail"}},
		{[]string{"thermal", "--gpu=1"}, nodeCondition{"thermal", "gpu1", "drain"}},
		{[]string{"gpu-hang", "--gpu=1"}, nodeCondition{"gpu-hang", "gpu1", "repair"}},
		{[]string{"nvlink-down", "--gpu=1"}, nodeCondition{"nvlink-down", "gpu1", "repair"}},
		{[]string{"ib-down"}, nodeCondition{"ib-down", "mlx5_0/1", "drain"}},
		{[]string{"mount-hang"}, nodeCondition{"mount-hang", "/shared", "drain"}},
	}
}

// startGPUCluster starts nodes with two simulated GPUs each, all of which may fail at once.
func startGPUCluster(t testing.TB, controllers, nodes int) *cluster.Cluster {
	file := filepath.Join(t.TempDir(), "cluster.toml")
	text := fmt.Sprintf("[health]\nbreaker = false\n[[node]]\nnames = \"n[1-%d]\"\ncpus = 4\nmemory = 4000\ngres = [\"gpu:h100:2\"]\n", nodes)
	if err := os.WriteFile(file, []byte(text+adminPolicy(t)), 0o644); err != nil {
		t.Fatal(err)
	}
	return cluster.Up(t, "--controllers", fmt.Sprint(controllers), "--conf", file)
}

func conditionsOf(t testing.TB, c *cluster.Cluster, node string) []nodeCondition {
	t.Helper()
	var report struct {
		Nodes []struct{ Conditions []nodeCondition }
	}
	out := c.MustRun(c.Dir, "muster", "health", "--json", node)
	if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Nodes) != 1 {
		t.Fatalf("muster health --json %s: %v\n%s", node, err, out)
	}
	return report.Nodes[0].Conditions
}

func (s *session) awaitConditions(node string, want ...nodeCondition) {
	s.t.Helper()
	s.await(fmt.Sprintf("%s has the conditions %v", node, want), func() bool {
		return slices.Equal(conditionsOf(s.t, s.Cluster, node), want)
	})
}

func isUnresponsive(c *cluster.Cluster, node string) bool {
	return strings.Contains(c.MustRun(c.Dir, "sinfo", "-h", "-n", node, "-o", "%t"), "*")
}

// Each kind of fault is found by the node's probes, keeps jobs off exactly the affected hardware,
// survives a restart of the daemon, and clears without undoing an administrator's drain.
func TestInjectedFaults(t *testing.T) {
	t.Parallel()
	faults := injectedFaults()
	s := &session{Cluster: startGPUCluster(t, 1, len(faults)+1), t: t, dir: t.TempDir()}
	nodeOf := func(i int) string { return fmt.Sprint("n", i+1) }
	silentNode := nodeOf(len(faults))

	s.Fault(silentNode, "silent")
	for i, f := range faults {
		s.Fault(nodeOf(i), f.args...)
	}
	for i, f := range faults {
		s.awaitConditions(nodeOf(i), f.want)
	}
	s.await("the silent node is not responding", func() bool { return isUnresponsive(s.Cluster, silentNode) })
	s.Fault(silentNode, "clear")

	for i := range faults {
		s.Kill("noded/" + nodeOf(i))
	}
	s.Start("")
	for i, f := range faults {
		node := nodeOf(i)
		blocked := s.submit("-w", node, "--gres=gpu:2", "-o", "/dev/null", "--wrap", "true")
		s.await("job "+blocked+" waits for "+node, func() bool {
			return strings.HasPrefix(s.MustRun(s.dir, "squeue", "-h", "-j", blocked, "-o", "%r"), "ReqNodeNotAvail")
		})
		if f.want.Device == "gpu1" {
			if got := s.MustRun(s.dir, "srun", "-w", node, "--gres=gpu:1", "printenv", "SLURM_STEP_GPUS"); got != "0\n" {
				t.Errorf("%s: a job got GPU %q, want the healthy GPU 0", f.args[0], got)
			}
		}
		if got := conditionsOf(t, s.Cluster, node); !slices.Equal(got, []nodeCondition{f.want}) {
			t.Errorf("%s: conditions after a restart of noded = %v, want %v", f.args[0], got, f.want)
		}
	}

	s.MustRun(s.dir, "scontrol", "update", "nodename=n1", "state=drain", "reason=new cables")
	for i := range faults {
		s.Fault(nodeOf(i), "clear")
	}
	for i := range len(faults) + 1 {
		s.awaitConditions(nodeOf(i))
	}
	s.await("only the job on the drained node is left", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-o", "%n") == "n1\n" })
	if got := s.MustRun(s.dir, "sinfo", "-h", "-R", "-o", "%N %E"); got != "n1 new cables\n" {
		t.Errorf("sinfo -R = %q, want only the administrator's drain", got)
	}
}

// BenchmarkFaultDetection measures the time from the start of muster dev fault until a command
// shows the fault, on a cluster of three controllers. Run it with -benchtime 10x: each node
// can be measured once.
func BenchmarkFaultDetection(b *testing.B) {
	const nodes = 10 // a fault that keeps returning to one node takes ever longer to clear
	c := startGPUCluster(b, 3, nodes)
	await := func(b *testing.B, node string, want bool) {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			if isShown := len(conditionsOf(b, c, node)) > 0 || isUnresponsive(c, node); isShown == want {
				return
			}
			if time.Now().After(deadline) {
				b.Fatalf("timed out waiting for the fault on %s to be shown = %v", node, want)
			}
		}
	}
	for _, f := range append(injectedFaults(), injectedFault{args: []string{"silent"}}) {
		b.Run(f.args[0], func(b *testing.B) {
			var longest time.Duration
			for i := 0; b.Loop(); i++ {
				if i == nodes {
					b.Skipf("run this benchmark with -benchtime %dx", nodes)
				}
				node := fmt.Sprint("n", i+1)
				begin := time.Now()
				c.Fault(node, f.args...)
				await(b, node, true)
				longest = max(longest, time.Since(begin))
				b.StopTimer()
				c.Fault(node, "clear")
				time.Sleep(rand.N(time.Second)) // vary the phase of the probes
				b.StartTimer()
			}
			b.ReportMetric(longest.Seconds(), "max-s")
			for i := range nodes {
				await(b, fmt.Sprint("n", i+1), false)
			}
		})
	}
}
