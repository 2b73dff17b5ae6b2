package reshape_test

import (
	"testing"

	"muster/job"
	"muster/partition"
	"muster/sched/view"
	"muster/state"
)

func withSpare(r *job.Request) {
	inPlace(r)
	r.Recovery.SpareNodes = 1
}

func TestReplenish_NeitherPreemptsNorDelays(t *testing.T) {
	c := newCluster(t, newConfig(4))
	id := c.submit("train", "1", withSpare)
	c.submit("train", "n3", func(r *job.Request) { r.Timing.Limit = 10 })
	low := c.submit("low", "n4")
	c.fail(id, "n1")
	c.expectVictims()
	c.expectWait(id, "no suitable node is free")
	wide := c.submit("train", "2")
	c.cancel(low)
	c.schedule()
	c.expectJob(id, "n2")
	c.apply(&state.Terminate{Targets: []state.Target{{Job: wide}}, FinalState: job.Cancelled})
	c.schedule()
	c.expectJob(id, "n2 +n4")
}

func TestReplenish_LeavesPoolAlone(t *testing.T) {
	c := newCluster(t, newPoolConfig(3, 1))
	id := c.submit("train", "1", withSpare)
	c.fail(id, "n1")
	c.expectJob(id, "n2")
}

func TestReplenish_ExchangesOnlyForLastingFault(t *testing.T) {
	c := newCluster(t, newConfig(3))
	id := c.submit("train", "1", withSpare)
	c.stall("n2")
	c.apply(&state.Reshape{Change: job.Reshape{Op: job.ReleaseSpares, Job: id}})
	c.schedule()
	c.expectJob(id, "n1 +n2")
	c.degrade("n2")
	c.apply(&state.Reshape{Change: job.Reshape{Op: job.ReleaseSpares, Job: id}}, &state.AttemptReport{Job: id, Node: "n2", Released: true})
	c.schedule()
	c.expectJob(id, "n1 +n3")
}

func TestReplenish_ExchangesSpareOutsideTheDomain(t *testing.T) {
	c := newCluster(t, newConfig(4))
	report := func(domain partition.Domain, names ...string) {
		for _, name := range names {
			found := c.m.Snapshot().NodeByName(name).Declared
			c.apply(&state.NodeRegister{Name: name, BootID: "boot", Journal: name, Found: found, Domain: domain})
		}
	}
	report("a.1", "n1", "n2", "n3", "n4")
	id := c.submit("train", "2", withSpare, withGPUs(1))
	c.apply(&state.Reshape{Change: job.Reshape{Op: job.ReleaseSpares, Job: id}})
	c.expectJob(id, "n1 n2 +n3")
	report("a.2", "n3")
	c.apply(&state.Reshape{Change: job.Reshape{Op: job.ReleaseSpares, Job: id}}, &state.AttemptReport{Job: id, Node: "n3", Released: true})
	c.schedule()
	c.expectJob(id, "n1 n2 +n4")
}

// A job that fails on every spare must not be launched on every node.
func TestReplenish_BoundsFailedLaunches(t *testing.T) {
	c := newCluster(t, newConfig(8))
	id := c.submit("train", "1", withSpare)
	launches := 0
	for !c.job(id).Alloc.IsParked(1) {
		launches++
		c.blame(id, c.job(id).Alloc.Nodes[1].Name)
		c.wait(2 * view.Minute)
	}
	if launches != 3 {
		t.Errorf("launched on %d spares, want 3", launches)
	}
	c.apply(&state.AttemptReport{Job: id, Node: "n1", Ended: true, Released: true})
	if !c.job(id).IsTerminal() {
		t.Error("the job waits for a report from its dormant spare")
	}
}

func TestReplenish_FormerSpareReturns(t *testing.T) {
	c := newCluster(t, newConfig(2))
	id := c.submit("train", "1", withSpare)
	c.blame(id, "n2")
	c.expectJob(id, "n1 +n2")
	c.breakNodes("n1")
	c.apply(&state.AttemptReport{Job: id, Node: "n1", Released: true})
	c.schedule()
	c.expectJob(id, "n2")
	if c.job(id).Alloc.IsParked(0) {
		t.Error("the new attempt is not launched")
	}
}

func TestReplenish_PrecedesLowerTier(t *testing.T) {
	c := newCluster(t, newConfig(3))
	id := c.submit("train", "1", withSpare)
	running := c.submit("low", "1")
	c.submit("low", "1")
	c.fail(id, "n1")
	c.cancel(running)
	c.schedule()
	c.expectJob(id, "n2 +n3")
}

func TestReplenish_BacksOffWithinASeriesOfFailures(t *testing.T) {
	c := newCluster(t, newConfig(8))
	id := c.submit("train", "1", withSpare, func(r *job.Request) { r.Timing.Limit = 600 })
	c.blame(id, "n2")
	c.blame(id, "n3")
	c.expectJob(id, "n1")
	c.expectWait(id, "2 spares have failed in a row")
	c.wait(view.Minute)
	c.expectJob(id, "n1 +n4")
	c.wait(60 * view.Minute)
	c.blame(id, "n4")
	c.expectJob(id, "n1 +n5")
}
