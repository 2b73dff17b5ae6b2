package requests

import (
	"fmt"
	"testing"

	"muster/job"
)

func TestAQOSTierGoesBeforePriority(t *testing.T) {
	for _, order := range []string{"slurm", "balanced"} {
		for _, tier := range []bool{false, true} {
			s := newPair(t, fmt.Sprintf("order = %q\n[priority]\njob_size = 1000\nqos_tier = %t", order, tier))
			if _, err := s.Manage(t, 0, "add qos high priority=10"); err != nil {
				t.Fatal(err)
			}
			s.enqueue("time=5 nodes=2 exclusive")
			if j := s.sbatch("time=5 qos=high"); (j.State == job.Running) != tier {
				t.Errorf("order %s, qos_tier %t: the small job of the higher QOS is %v", order, tier, j.State)
			}
		}
	}
}

func TestJobSizeCountsNodesAndCPUs(t *testing.T) {
	s := newPair(t, "[priority]\njob_size = 1000")
	for line, want := range map[string]uint32{"nodes=1 ntasks=4": 375, "nodes=2 ntasks=4": 625, "nodes=2 ntasks=16": 1000} {
		id := s.enqueue(line)
		if got := s.Root().Job(id).Priority; got != want {
			t.Errorf("%s: priority %d, want %d", line, got, want)
		}
	}
}
