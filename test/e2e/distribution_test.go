package e2e

import (
	"slices"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// TestStep_TaskDistribution compares the placement of tasks with that of Slurm 26.05.3 for the
// same commands on four nodes of eight CPUs. want lists the task IDs on each node.
//
// Verifies: srun option distribution
func TestStep_TaskDistribution(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "4", "--cpus", "8", "--mem", "4000"), t: t, dir: t.TempDir()}
	const where = `sh -c 'echo $SLURMD_NODENAME $SLURM_PROCID'`
	for _, c := range []struct{ job, steps, want string }{
		{"-N2 -n4", "-m plane=1", "n1:0,2,3 n2:1"},
		{"-N2 -n4", "-n9 -O", "n1:0,1,2,3,4,5 n2:6,7,8"},
		{"-N2 -n4", "-n9 -O -m plane=2", "n1:0,1,4,5,7,8 n2:2,3,6"},
		{"-N2 -n4", "--ntasks-per-node=2", "n1:0,1,2 n2:3"},
		{"-N2 -n4 --exclusive", "", "n1:0,1 n2:2,3"},
		{"-N2 -n4 --exclusive", "-n5", "n1:0,1,2 n2:3,4"},
		{"-N2 -n4 --exclusive", "-n5 -m block,Pack", "n1:0,1,2,3,4"},
		{"-N3 -n7 --exclusive", "", "n1:0,1,2 n2:3,4 n3:5,6"},
		{"-N3 -n7", "-n9 -O -m cyclic", "n1:0,3,6,7,8 n2:1,4 n3:2,5"},
		{"-N3 -n7", "-n5 -m plane=2", "n1:0,1,4 n2:2 n3:3"},
		{"-n10", "-n6", "n1:0,1,2,3 n2:4,5"},
		{"-N3 -n6", "-N1 -n1;-N1 -n1;-N1 -n1;-N1 -n1", "n1:0;n2:0;n3:0;n1:0"},
		{"-N4 -n8", "-N3 -n3;-N3 -n3;-n1", "n1:0 n2:1 n3:2;n1:0 n2:1 n4:2;n3:0"},
	} {
		var script strings.Builder
		for step := range strings.SplitSeq(c.steps, ";") {
			script.WriteString("srun " + step + " " + where + " || exit; echo end\n")
		}
		out, errs, code := s.runCommand(append([]string{"salloc", "-Q"}, append(strings.Fields(c.job), "sh", "-c", script.String())...)...)
		if got := tasksByNode(out); got != c.want || code != 0 {
			t.Errorf("salloc %s, srun %s: %s, code %d, want %s\n%s", c.job, c.steps, got, code, c.want, errs)
		}
	}
}

// tasksByNode converts lines of the form "NODE TASK" to "NODE:TASK,TASK ...", with semicolons
// between steps.
func tasksByNode(out string) string {
	var steps []string
	for step := range strings.SplitSeq(strings.TrimSuffix(out, "end\n"), "end\n") {
		var nodes []string
		lines := strings.Split(strings.TrimSpace(step), "\n")
		slices.Sort(lines)
		for _, line := range lines {
			node, task, _ := strings.Cut(line, " ")
			if last := len(nodes) - 1; last >= 0 && strings.HasPrefix(nodes[last], node+":") {
				nodes[last] += "," + task
			} else {
				nodes = append(nodes, node+":"+task)
			}
		}
		steps = append(steps, strings.Join(nodes, " "))
	}
	return strings.Join(steps, ";")
}
