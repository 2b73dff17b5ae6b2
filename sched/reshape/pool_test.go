package reshape_test

import (
	"testing"

	"muster/accounting"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/state"
)

func newPoolConfig(nodes int, spares uint32) settings.Cluster {
	conf := newConfig(nodes)
	conf.Partitions[0].SpareNodes = spares
	return conf
}

func TestRefill(t *testing.T) {
	conf := newPoolConfig(6, 2)
	addBlocks(&conf, 3)
	c := newCluster(t, conf)
	c.schedule()
	c.expectPool("n3:IDLE n6:IDLE")

	c.breakGPU("n3", 0)
	c.schedule()
	c.expectPool("n2:IDLE n6:IDLE")

	c.apply(&state.Configure{Cluster: conf})
	c.expectPool("n2:IDLE n6:IDLE")

	c.apply(&state.SetReservation{Create: true, Value: partition.Reservation{Name: "r", Start: c.now, Nodes: c.nodeIDs("n6"), Users: []string{"bob"}}})
	c.schedule()
	c.expectPool("n2:IDLE n5:IDLE")

	c.apply(&state.Configure{Cluster: newConfig(6)})
	c.schedule()
	c.expectPool("")
}

// On a cluster that is busy with small jobs, the pool drains a node instead of preempting.
func TestRefill_BusyNodes(t *testing.T) {
	c := newCluster(t, newConfig(3))
	long := c.submit("train", "n1", withGPUs(1))
	c.submit("train", "n2", withGPUs(1), func(r *job.Request) { r.Timing.Limit = 10 })
	c.submit("train", "n3", func(r *job.Request) { r.Timing.Limit = 5 })
	c.apply(&state.Configure{Cluster: newPoolConfig(3, 1)})
	c.schedule()
	c.expectPool("n2:DRAINING")
	c.expectJob(c.submit("train", "n2", withGPUs(1)), "PENDING")

	c.cancel(long)
	c.schedule()
	c.expectPool("n1:IDLE")
}

func TestPool_Admits(t *testing.T) {
	for _, tc := range []struct {
		name, part, nodes string
		config            func(*settings.Cluster)
		request           func(*job.Request)
		want              job.Reason // ReasonNone if the job starts
	}{
		{name: "preemptible", part: "low", nodes: "3"},
		{name: "too wide", part: "train", nodes: "3", want: job.ReasonPartitionNodeLimit},
		{name: "names a pool node", part: "train", nodes: "n3", want: job.ReasonReqNodeNotAvail},
		{name: "recovers in place", part: "low", nodes: "3", request: inPlace, want: job.ReasonReqNodeNotAvail},
		{name: "suspends", part: "low", nodes: "3", config: func(conf *settings.Cluster) { conf.Partitions[1].PreemptMode = "SUSPEND" }, want: job.ReasonReqNodeNotAvail},
		{name: "no preemption", part: "low", nodes: "3", config: func(conf *settings.Cluster) { conf.Policy.Preempt.Type = "" }, want: job.ReasonReqNodeNotAvail},
	} {
		t.Run(tc.name, func(t *testing.T) {
			conf := newPoolConfig(3, 1)
			if tc.config != nil {
				tc.config(&conf)
			}
			c := newCluster(t, conf)
			c.submit(tc.part, tc.nodes, tc.request)
			got := job.ReasonNone
			if len(c.plan.Starts) == 0 {
				got = c.plan.Diagnoses[0].Reasons[0].Reason
			}
			if got != tc.want {
				t.Errorf("got the reason %v, want %v: %v", got, tc.want, c.plan.Diagnoses)
			}
		})
	}
}

// Jobs with the same request differ in their access to the pool if their QOS differ.
func TestPool_AdmitsByQOS(t *testing.T) {
	conf := newPoolConfig(2, 1)
	conf.Policy.Preempt.Type = partition.PreemptByQOS
	c := newCluster(t, conf)
	c.submit("train", "1")
	request := c.job(c.submit("train", "1")).Request
	scavenger := c.apply(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000}, Request: *request, QOS: "scavenger", Priority: 1}}})[0].Jobs[0]
	v := c.feed.Update(c.m.Snapshot())
	v.Registry = &accounting.Registry{QOS: []*accounting.QOS{{Name: "normal", Preempt: []string{"scavenger"}}, {Name: "scavenger"}}}
	if starts := c.cache.Schedule(v, c.now, sched.Budget{}).Starts; len(starts) != 1 || starts[0].Job != scavenger {
		t.Errorf("got the starts %v, want only job %d", starts, scavenger)
	}
}

func TestPool_Preempts(t *testing.T) {
	c := newCluster(t, newPoolConfig(4, 2))
	id := c.submit("train", "2", inPlace)
	victim := c.submit("low", "n3", withGPUs(1))
	bystander := c.submit("low", "n4")
	c.schedule()
	c.expectPool("n3:LENT n4:LENT")

	c.breakNodes("n1")
	c.schedule()
	if j := c.job(victim); j.Attempt.Cancel == nil || j.Attempt.Cancel.Grace != 120 || j.Preemption.By != id {
		t.Fatalf("the victim was not preempted with its grace time before the job had stopped: %+v", j.Attempt.Cancel)
	}
	c.expectJob(c.submit("low", "1", withGPUs(1)), "PENDING")

	c.cleanUp(id)
	c.now = c.job(id).Alloc.Recovery.Deadline + 30_000
	c.schedule()
	c.expectJob(id, "!n1 n2")

	c.cleanUp(victim)
	c.schedule()
	c.expectJob(id, "n3 n2")
	c.expectJob(victim, "PENDING")
	c.expectPool("n4:LENT")
	if c.job(bystander).Attempt.Cancel != nil {
		t.Error("a second pool node was cleared")
	}
}

func TestPool_DoesNotWaitForever(t *testing.T) {
	for name, exemptTime := range map[string]uint32{"victim never ends": 0, "victim is exempt": 3600} {
		t.Run(name, func(t *testing.T) {
			conf := newPoolConfig(3, 1)
			conf.Policy.Preempt.ExemptTime = exemptTime
			c := newCluster(t, conf)
			id := c.submit("train", "2", inPlace)
			victim := c.submit("low", "1")
			c.breakNodes("n1")
			c.cleanUp(id)
			c.schedule()
			c.now += 10 * 60_000
			c.schedule()
			c.expectJob(id, "PENDING")
			if isPreempted := c.job(victim).Attempt.Cancel != nil; isPreempted != (exemptTime == 0) {
				t.Errorf("the job on the pool node is preempted: %t", isPreempted)
			}
		})
	}
}
