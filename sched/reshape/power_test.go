package reshape_test

import (
	"slices"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/state"
)

// newPoweredCluster returns a cluster in which the listed nodes are powered down.
func newPoweredCluster(t *testing.T, nodes int, off string) *cluster {
	conf := newConfig(nodes)
	conf.Power = settings.Power{SuspendProgram: "/bin/true", ResumeProgram: "/bin/true", Timers: partition.PowerTimers{ResumeTimeout: 30}}
	c := newCluster(t, conf)
	c.apply(&state.ChangePower{Suspend: c.nodeIDs(off)}, &state.ChangePower{PoweredDown: c.nodeIDs(off)})
	return c
}

func (c *cluster) expectPowerUp(want []job.NodeID) {
	c.t.Helper()
	if got := sched.Schedule(c.feed.Update(c.m.Snapshot()), c.now, sched.Budget{}).PowerUp; !slices.Equal(got, want) {
		c.t.Fatalf("the nodes to power up are %v, want %v", got, want)
	}
}

func TestChoose_PrefersNodeThatIsOn(t *testing.T) {
	c := newPoweredCluster(t, 4, "n3")
	id := c.submit("train", "n[1-2]", inPlace)
	c.breakNodes("n1")
	c.cleanUp(id)
	c.expectPowerUp(nil)
	c.schedule()
	c.expectJob(id, "n4 n2")
}

func TestChoose_WaitsForBoot(t *testing.T) {
	c := newPoweredCluster(t, 3, "n3")
	id := c.submit("train", "n[1-2]", inPlace)
	c.breakNodes("n1")
	c.cleanUp(id)
	other := c.submit("train", "1")
	c.expectJob(id, "!n1 n2")
	c.expectJob(other, "PENDING")
	c.expectPowerUp(c.nodeIDs("n3"))

	c.apply(&state.ChangePower{Resume: c.nodeIDs("n3")})
	c.apply(&state.NodeRegister{Name: "n3", BootID: "second", Journal: "n3"})
	c.schedule()
	c.expectJob(id, "n3 n2")
}

func TestRefill_PrefersNodeThatIsOn(t *testing.T) {
	c := newPoweredCluster(t, 3, "n[2-3]")
	conf := *c.m.Snapshot().Cluster()
	conf.Partitions = slices.Clone(conf.Partitions)
	conf.Partitions[0].SpareNodes = 1
	c.apply(&state.Configure{Cluster: conf})
	c.schedule()
	c.expectPool("n1:IDLE")
}
