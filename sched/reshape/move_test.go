package reshape_test

import (
	"testing"

	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
	"muster/state"
)

// degrade gives the first GPU of a node a lasting condition that jobs survive.
func (c *cluster) degrade(node string) {
	c.report(node, health.Finding{Check: health.CheckRowRemap, Severity: health.SeverityDegraded, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0}})
	c.schedule()
}

func (c *cluster) expectWarned(id job.ID, want bool) {
	c.t.Helper()
	c.apply(&state.WarnOfDrains{Jobs: []job.ID{id}}) // as the periodic task would
	if got := c.job(id).Attempt.Drains != nil; got != want {
		c.t.Fatalf("job %d is warned: %t, want %t", id, got, want)
	}
}

// save makes a job exit after a checkpoint, and schedules after each node's report.
func (c *cluster) save(id job.ID) {
	for i, s := range c.job(id).Alloc.Nodes {
		c.apply(&state.AttemptReport{Job: id, Node: s.Name, Ended: i == 0, Released: true, Result: job.Result{ExitCode: job.ExitSaved}})
		c.schedule()
	}
}

// forBothKindsOfMove runs a test with a cooperating job on n1 and n2 of three nodes. The partition "top" has a
// higher tier, but cannot preempt it.
func forBothKindsOfMove(t *testing.T, test func(*cluster, job.ID)) {
	for name, mode := range map[string]func(*job.Request){"in place": inPlace, "requeued": nil} {
		t.Run(name, func(t *testing.T) {
			conf := newConfig(3)
			conf.Partitions[0].PreemptMode = "OFF"
			conf.Partitions = append(conf.Partitions, partition.Partition{Name: "top", NodeList: "ALL", DefaultTime: 60, PriorityTier: 3})
			c := newCluster(t, conf)
			test(c, c.submit("train", "2", mode, withGPUs(4), cooperates))
		})
	}
}

func cooperates(r *job.Request) { r.Recovery.CheckpointSignal.Before = 60 }

func TestMove_WaitsForPlaceAndKeepsIt(t *testing.T) {
	forBothKindsOfMove(t, func(c *cluster, id job.ID) {
		other := c.submit("train", "1")
		c.submit("train", "1")
		c.degrade("n2")
		c.expectWarned(id, false)
		c.expectWait(id, "no suitable node is free")
		c.cancel(other)
		c.schedule()
		c.expectWarned(id, true)
		c.submit("top", "1")
		c.wait(view.Minute)
		c.save(id)
		c.expectJob(id, "n1 n3")
	})
}

func TestMove_PreemptsBeforeWarning(t *testing.T) {
	forBothKindsOfMove(t, func(c *cluster, id job.ID) {
		victim := c.submit("low", "1")
		c.degrade("n2")
		c.wait(view.Minute)
		c.expectVictims(victim)
		c.expectWarned(id, false)
		c.cleanUp(victim)
		c.schedule()
		c.expectWarned(id, true)
		c.save(id)
		c.expectJob(id, "n1 n3")
	})
}

func TestMove_YieldsToHigherPriority(t *testing.T) {
	forBothKindsOfMove(t, func(c *cluster, id job.ID) {
		other := c.submit("train", "1", func(r *job.Request) { r.Timing.Limit = 10 })
		top := c.submit("top", "1")
		c.degrade("n2")
		c.cancel(other)
		c.schedule()
		c.expectJob(top, "n3")
		c.expectWarned(id, false)
	})
}

func TestMove_IgnoredWarningFreesPlace(t *testing.T) {
	forBothKindsOfMove(t, func(c *cluster, id job.ID) {
		c.degrade("n2")
		pending := c.submit("train", "1")
		c.expectJob(pending, "PENDING")
		c.wait(c.plan.Wake - c.now)
		c.expectJob(pending, "n3")
		c.expectJob(id, "n1 n2")
	})
}

func TestMove_NotForTransientCondition(t *testing.T) {
	forBothKindsOfMove(t, func(c *cluster, id job.ID) {
		c.stall("n2")
		c.expectWarned(id, false)
	})
}

func TestMove_NotIfRequeuedJobNamesTheNode(t *testing.T) {
	c := newCluster(t, newConfig(3))
	id := c.submit("train", "n[1-2]", withGPUs(4), cooperates)
	c.degrade("n2")
	c.expectWarned(id, false)
}
