package reshape_test

import (
	"testing"

	"muster/health"
	"muster/job"
	"muster/sched/view"
	"muster/state"
)

// stall gives nodes a transient condition.
func (c *cluster) stall(list string) {
	for _, name := range c.expand(list) {
		c.report(name, health.Finding{Check: health.CheckMountHang, Severity: health.SeverityDegraded, Device: "/home"})
	}
	c.schedule()
}

// heal clears the polled conditions of nodes, one after the other.
func (c *cluster) heal(list string) {
	for _, name := range c.expand(list) {
		c.apply(&state.HealthReport{Node: name, Report: health.Report{Seq: c.m.Snapshot().Index()}})
		c.schedule()
	}
}

// blame makes nodes report a fault that has ended a job.
func (c *cluster) blame(id job.ID, list string) {
	for _, name := range c.expand(list) {
		c.apply(&state.AttemptReport{Job: id, Attempt: c.job(id).Attempt.Number, Node: name, NodeFault: true, Released: true})
	}
	c.schedule()
}

func TestTransient_JobsReturnToTheirOwnNodes(t *testing.T) {
	c := newCluster(t, newConfig(3))
	id := c.submit("train", "n[1-2]", inPlace)
	other := c.submit("train", "n3", inPlace)
	pending := c.submit("train", "1")
	c.stall("n[1-3]")
	c.blame(id, "n[1-2]")
	c.blame(other, "n3")
	c.wait(100 * view.Second)
	c.expectWait(id, "may soon clear blocks n[1-2]")
	c.heal("n2,n1,n3")
	c.expectJob(id, "n1 n2")
	c.expectJob(other, "n3")
	c.expectJob(pending, "PENDING")
}

func TestTransient_WaitIsBounded(t *testing.T) {
	c := newCluster(t, newConfig(1))
	id := c.submit("train", "1", inPlace)
	c.stall("n1")
	c.blame(id, "n1")
	c.wait(4 * view.Minute)
	c.expectJob(id, "PENDING")
}

func TestTransient_RestartWaitsForBlockedNodes(t *testing.T) {
	for name, node := range map[string]string{"a node that stays": "n1", "the only replacement": "n3"} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, newConfig(3))
			id := c.submit("train", "n[1-2]", inPlace)
			c.stall(node)
			c.fail(id, "n2")
			c.wait(90 * view.Second)
			c.expectJob(id, "n1 !n2")
			c.heal(node)
			c.expectJob(id, "n1 n3")
		})
	}
}

func TestTransient_ReplacedNodeBecomesTheSpare(t *testing.T) {
	c := newCluster(t, newConfig(2))
	id := c.submit("train", "1", withSpare)
	c.submit("train", "1")
	c.stall("n1")
	c.blame(id, "n1")
	c.cleanUp(id)
	c.schedule()
	c.heal("n1")
	c.expectJob(id, "n2 +n1")
}

func TestTransient_StoppedDaemonIsNoLastingLoss(t *testing.T) {
	c := newCluster(t, newConfig(2))
	n2 := c.m.Snapshot().NodeByName("n2")
	c.apply(&state.AnnounceAbsence{Node: n2.Name, BootID: n2.BootID, Seconds: 300})
	c.apply(&state.NodeUnresponsive{Nodes: []job.NodeID{n2.ID}})
	if !c.m.Snapshot().Node(n2.ID).IsBrieflyUnfitFor(&job.Share{}) {
		t.Error("a node whose daemon has announced its stop counts as lost")
	}
}

// crashWithPortDown makes the script of a job fail from a port of n2. All its nodes keep their data.
func (c *cluster) crashWithPortDown(id job.ID) {
	c.report("n2", health.Finding{Check: health.CheckIBDown, Severity: health.SeverityDegraded, Device: "mlx5_0/1"})
	c.apply(&state.AttemptReport{Job: id, Node: "n1", Ended: true, Result: job.Result{ExitCode: 1}})
	for _, s := range c.job(id).Alloc.Nodes {
		c.apply(&state.AttemptReport{Job: id, Node: s.Name, Parked: true})
	}
	c.schedule()
}

func TestSuspect_KeepsItsDataWithoutAReplacement(t *testing.T) {
	c := newCluster(t, newConfig(2))
	id := c.submit("train", "2", inPlace)
	c.crashWithPortDown(id)
	c.wait(100 * view.Second)
	c.expectWait(id, "may soon clear blocks n2")
	c.heal("n2")
	if j := c.job(id); j.Attempt.Number != 1 || j.Alloc.Nodes[1].DataRestarts != 1 {
		t.Errorf("attempt %d has the shares %+v, want a restart with the data of n2", j.Attempt.Number, j.Alloc.Nodes)
	}
}

func TestSuspect_IsReplacedAtOnce(t *testing.T) {
	for source, want := range map[string]string{"idle": "n1 n3", "spare": "n1 n3 +n2", "preemption": "n1 n3"} {
		t.Run(source, func(t *testing.T) {
			c := newCluster(t, newConfig(3))
			options := inPlace
			if source == "spare" {
				options = withSpare
			}
			id := c.submit("train", "n[1-2]", options)
			var victims []job.ID
			if source == "preemption" {
				victims = append(victims, c.submit("low", "n3"))
			}
			c.crashWithPortDown(id)
			c.expectVictims(victims...)
			for _, victim := range victims {
				c.cleanUp(victim)
			}
			c.apply(&state.AttemptReport{Job: id, Node: "n2", Released: true})
			c.schedule()
			c.expectJob(id, want)
			if list := c.job(id).CurrentIncidents(); len(list) != 1 || list[0].Replacement != "n3" {
				t.Errorf("got the incidents %+v, want one with the replacement n3", list)
			}
		})
	}
}

func TestSuspect_FailsOnceItsConditionHasLasted(t *testing.T) {
	c := newCluster(t, newConfig(2))
	id := c.submit("train", "2", inPlace)
	c.crashWithPortDown(id)
	c.wait(3 * view.Minute)
	c.expectJob(id, "n1 n2")
	c.apply(&state.AdvanceHealth{Nodes: c.nodeIDs("n2")})
	c.schedule()
	c.expectJob(id, "n1 !n2")
}
