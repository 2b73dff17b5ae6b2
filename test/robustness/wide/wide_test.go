package wide

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "muster/api/v1"
	"muster/test/framework/fakenodes/swarm"
)

var (
	simulatedWidths = flag.String("simulated", "16", "numbers of simulated nodes, separated by commas")
	realWidths      = flag.String("real", "", "numbers of real node daemons, separated by commas")
	lease           = flag.Duration("lease", 8*time.Second, "the value of [timers] lease; a controller's outage lasts a quarter longer")
	rounds          = flag.Int("rounds", 1, "how often each outage of a controller happens")
)

const hangTimeout = 10 * time.Second

func TestWideJob(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	forEach := func(list, kind string, realNodes func(all int) int) {
		for word := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
			t.Run(word+" "+kind, func(t *testing.T) {
				width, err := strconv.Atoi(word)
				if err != nil || width < 4 {
					t.Fatalf("%q is not a number of at least 4 nodes", word)
				}
				fmt.Printf("\n| %d %s nodes | Seconds | CPU s: controllers | real nodes | srun | simulation | kB per node | Raft entries |\n", width, kind)
				// Each has its own site, so that neither finds the connections of the other's srun.
				t.Run("life", func(t *testing.T) { live(newSite(t, width+1, realNodes(width+1)), width) })
				t.Run("steps", func(t *testing.T) { startStepOnEach(newSite(t, width, realNodes(width)), width) })
			})
		}
	}
	forEach(*simulatedWidths, "simulated", func(int) int { return 1 })
	forEach(*realWidths, "real", func(all int) int { return all })
}

// phase runs a phase, and prints its row of the table.
func (s *site) phase(name string, run func()) {
	c := s.measure(run)
	fmt.Printf("| %s | %.1f | %.1f | %.1f | %.1f | %.1f | %.0f | %d |\n", name, c.elapsed.Seconds(),
		c.cpu.controllers, c.cpu.nodes, c.cpu.srun, c.cpu.simulation, float64(c.bytes)/1000/float64(len(s.file.Cluster.Nodes)), c.entries)
}

// awaitRanks is a phase that lasts until that many ranks have printed a line.
func (s *site) awaitRanks(name, line string, ranks int, do func()) {
	s.phase(name, func() { s.awaitLines(line, ranks, do) })
}

// id is that of the only job on a site.
const id = "1"

func (s *site) submit(script string, options ...string) {
	s.run("sbatch", append(options, "--output=out", "--open-mode=append", "--wrap="+script)...)
}

func (s *site) cancel() {
	s.run("scancel", id)
	s.await("the end of the job", func() bool { return s.run("squeue", "-h", "-o%T") == "" })
}

// startStepOnEach follows the pattern with which Ray starts its workers.
func startStepOnEach(s *site, width int) {
	s.awaitRanks("One srun for each node", swarm.StartedLine, width, func() {
		s.submit("for n in $(scontrol show hostnames); do srun -N1 -n1 -w $n bash task.sh & done; wait", fmt.Sprint("--nodes=", width))
	})
	s.phase("Their cancellation", s.cancel)
}

// live runs the phases of a training job on a site that has one node more than width.
func live(s *site, width int) {
	ranks := width * ranksPerNode
	s.awaitRanks("Launch", swarm.StartedLine, ranks, func() {
		s.submit("rm -f hang; srun --mpi=pmi2 bash task.sh", "--elastic", fmt.Sprintf("--nodes=%d-%d", width-1, width), "--spare-nodes=1",
			fmt.Sprint("--ntasks-per-node=", ranksPerNode), fmt.Sprint("--gpus-per-node=", ranksPerNode), fmt.Sprint("--hang-timeout=", hangTimeout))
	})
	s.awaitRanks("Fence", swarm.FencedLine, ranks, func() { s.run("scancel", "--signal=USR1", id+".0") })
	for range *rounds {
		s.phase("Stalled follower", func() { s.survive(1, s.stall) })
		s.phase("Stalled leader", func() { s.survive(0, s.stall) })
		s.phase("Killed follower", func() { s.survive(2, s.kill) })
		s.phase("Killed leader", func() { s.survive(0, s.kill) })
	}
	s.awaitRanks("Fault with a spare", swarm.StartedLine, ranks, func() { s.breakGPU("n2") })
	ranks -= ranksPerNode
	s.awaitRanks("Resize", swarm.StartedLine, ranks, func() { s.breakGPU("n3") })
	s.awaitRanks("Hang", swarm.StartedLine, ranks, func() { s.must(os.WriteFile(filepath.Join(s.dir, "hang"), nil, 0o644)) })
	if job := s.run("scontrol", "show", "job", id); !strings.Contains(job, " Restarts=3 ") {
		s.t.Errorf("want three restarts:\n%s\n%s", job, s.run("muster", "incidents"))
	}
	s.phase("Cancellation", s.cancel)
}

func (s *site) stall(controller string) (undo func()) {
	pid := s.c.PID(controller)
	s.must(syscall.Kill(pid, syscall.SIGSTOP))
	return func() { s.must(syscall.Kill(pid, syscall.SIGCONT)) }
}

func (s *site) kill(controller string) (undo func()) {
	s.c.Kill("ctld/" + controller)
	return func() { s.c.Start("ctld/" + controller) }
}

// survive takes away the controller at an offset from the leader for longer than a lease, and checks that the job is untouched.
func (s *site) survive(offset int, outage func(controller string) (undo func())) {
	undo := outage(controllers[(slices.Index(controllers, s.c.Leader())+offset)%len(controllers)])
	time.Sleep(*lease * 5 / 4)
	silent := s.c.Run(s.t.Context(), s.dir, "", "sinfo", "-h", "--dead", "-o%N")
	undo()
	s.await("all controllers", func() bool {
		return strings.Count(s.c.Run(s.t.Context(), s.dir, "", "scontrol", "ping").Stdout, " is UP") == len(controllers)
	})
	if silent.Code != 0 || strings.TrimSpace(silent.Stdout) != "" {
		s.t.Errorf("nodes have not found another controller: %s%s", silent.Stdout, silent.Stderr)
	}
	var history v1.IncidentList
	s.must(json.Unmarshal([]byte(s.run("muster", "incidents", "--json")), &history))
	if job := s.run("scontrol", "show", "job", id); len(history.Items) > 0 || !strings.Contains(job, " Restarts=0 ") {
		s.t.Fatalf("the outage has reached the job:\n%s\n%.2000s", job, s.run("muster", "incidents"))
	}
}
