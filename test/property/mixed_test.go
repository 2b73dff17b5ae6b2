package property

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// Jobs of all sorts come faster than they are served, and all run in the end. In Slurm's order no promise moves later.
func TestALargeSiteRunsThroughAMixedQueue(t *testing.T) {
	racks := fewRacks
	minutes := 4
	longest := 4
	if os.Getenv("MUSTER_FULL") != "" {
		racks = 28
		minutes = 30
		longest = 15
	}
	for topology, large := range twoRackJobs() {
		for _, order := range []string{"slurm", "balanced"} {
			t.Run(topology+" "+order, func(t *testing.T) {
				s := newLarge(t, racks, topology, fmt.Sprintf("order = %q", order))
				r := rand.New(rand.NewPCG(1, 4))
				s.MustApply(t, &state.UpdateNodes{Names: []string{"n7", "n100"}, State: "DRAIN", Reason: new("fan")})
				s.reserveAt(s.Time/60_000*60_000+600_000, "r", "Nodes=n[30-40] Duration=10 Flags=MAINT")
				s.toTheLimit = false
				s.watch = func(p *sched.Plan) {
					s.checkHoldings()
					if order == "slurm" && len(p.Delays) > 0 {
						t.Fatalf("promise broken: %v: %+v", s.optionsOf(p.Delays[0].Job), p.Delays[0])
					}
				}
				for i := 0; i < minutes || s.Snapshot().PendingCount() > 0; i++ {
					for k := 0; i < minutes && k < 4*racks; k++ {
						limit := fmt.Sprint("time=", 1+r.IntN(longest))
						s.add("%s", strings.ReplaceAll(mixedJob(r, large)+" time=60", "time=60", limit))
					}
					s.minute()
					if i > 2*minutes*longest {
						t.Fatalf("%d jobs still wait", s.Snapshot().PendingCount())
					}
				}
			})
		}
	}
}

func mixedJob(r *rand.Rand, large []string) string {
	switch r.IntN(12) {
	case 0:
		return large[r.IntN(len(large))]
	case 1:
		return "licenses=foo cpus-per-task=16"
	case 2:
		return "array=1-5 gres=gpu:2"
	case 3:
		return fmt.Sprint("exclusive nodes=", 1+r.IntN(4))
	}
	return fmt.Sprint("gres=gpu:", 1+r.IntN(nodeGPUs), " cpus-per-task=", 1+r.IntN(nodeCPUs))
}

// checkHoldings checks that running jobs have no more of a node than is there, and lie in racks as they asked to.
func (s *site) checkHoldings() {
	cpus := map[job.NodeID]uint32{}
	gpus := map[job.NodeID]uint64{}
	// by rack
	jobs := map[int]int{}
	apart := map[int]bool{}
	for j := range s.Snapshot().AllocatedJobs() {
		for _, n := range j.Alloc.Nodes {
			for _, d := range n.Gres {
				gpus[n.Node] += d.Count
			}
			cpus[n.Node] += n.CPUs
			if cpus[n.Node] > nodeCPUs || gpus[n.Node] > nodeGPUs {
				s.t.Fatalf("more than all of %s is given away", n.Name)
			}
		}
		for rack, nodes := range byRack(j.Alloc) {
			jobs[rack]++
			apart[rack] = apart[rack] || j.Request.Placement.Sharing == job.ExclusiveTopo
			if nodes%max(1, int(j.Request.Placement.Segment)) != 0 || apart[rack] && jobs[rack] > 1 {
				s.t.Fatalf("%v has %d nodes of rack %d, where %d jobs run", s.optionsOf(j.ID), nodes, rack, jobs[rack])
			}
		}
	}
}
