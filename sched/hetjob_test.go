package sched

import (
	"fmt"
	"testing"

	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

func TestHetJob_ComponentsStartTogether(t *testing.T) {
	c := newTestCluster(2, 8)
	running := c.submit(cpuJob(8, 10), withNodeList("n2"))
	c.startJobs()
	ids := c.submitHetJob(withNodeList("n1"), withNodeList("n2"))

	plan := c.runCycle()
	wantStarts(t, plan)
	wantReason(t, plan, ids[0], job.ReasonResources)
	wantPlanned(t, plan, ids[0], c.now+10*minute)

	c.finish(running)
	wantStarts(t, c.runCycle(), ids...)
}

// Components use separate nodes even if one node could hold them all. An unconstrained component
// leaves a node to the component that requires it.
func TestHetJob_ComponentsUseSeparateNodes(t *testing.T) {
	small := cpuJob(1, 10)
	tests := []struct {
		name       string
		components []jobOption
		want       []string // the node of each component; nil if the job is pending
	}{
		{"any nodes", []jobOption{small, small}, []string{"n1", "n2"}},
		{"second component requires first node", []jobOption{small, withNodeList("n1")}, []string{"n2", "n1"}},
		{"first component requires all nodes", []jobOption{withSize(job.Size{MinNodes: 2}), small}, nil},
		{"more components than nodes", []jobOption{small, small, small}, nil},
	}
	for _, tt := range tests {
		withAndWithoutGrid(t, tt.name, func(t *testing.T, grid int) {
			c := newTestCluster(2, 8)
			c.grid = grid
			ids := c.submitHetJob(tt.components...)

			plan := c.runCycle()
			if tt.want == nil {
				wantStarts(t, plan)
			}
			for i, node := range tt.want {
				wantNodes(t, plan, ids[i], node)
			}
		})
	}
}

// startHetJob starts a heterogeneous job of QOS low whose component i has tasks[i] tasks on node i.
// It returns the components' records.
func (c *testCluster) startHetJob(tasks ...uint32) []*job.Job {
	leader := c.nextID
	var records []*job.Job
	for i, count := range tasks {
		id := c.submit(qosJob("low", count), asComponent(leader, i), withNodeList(c.nodeName(i)))
		c.startJobs()
		records = append(records, c.runningJob(id))
	}
	return records
}

// A heterogeneous job is preempted through its leader, and only if all components are preemptible.
func TestHetJob_PreemptedAsWhole(t *testing.T) {
	tests := []struct {
		name      string
		setup     func(c *testCluster, component *job.Job)
		preempted bool
		requeue   bool
		grace     uint32
	}{
		{name: "all components preemptible", setup: func(*testCluster, *job.Job) {}, preempted: true, requeue: true},
		{name: "QOS not preemptible", setup: func(_ *testCluster, j *job.Job) { j.QOS = "mid" }},
		{name: "terminating leader", setup: func(c *testCluster, j *job.Job) { c.runningJob(j.Het.Leader).Attempt.Cancel = &job.Cancel{} }},
		{name: "suspended", preempted: true, requeue: true, setup: func(_ *testCluster, j *job.Job) { j.State = job.Suspended }},
		{name: "exempt", setup: func(c *testCluster, j *job.Job) {
			c.Policy.Preempt.ExemptTime = 30
			j.Times.Start = c.now
		}},
		{name: "no-requeue", preempted: true, setup: func(_ *testCluster, j *job.Job) { j.Request.Requeue = false }},
		{name: "QOS with mode cancel", preempted: true, requeue: true, setup: func(c *testCluster, j *job.Job) {
			c.qos("high").Preempt = []string{"low", "mid"}
			c.qos("mid").PreemptMode = partition.PreemptCancel
			j.QOS = "mid"
		}},
		{name: "QOS with longer grace time", preempted: true, requeue: true, grace: 90, setup: func(c *testCluster, j *job.Job) {
			c.qos("high").Preempt = []string{"low", "mid"}
			c.qos("low").GraceTime = 20
			c.qos("mid").GraceTime = 90
			j.QOS = "mid"
		}},
	}
	for _, tt := range tests {
		for modified := range 2 {
			t.Run(fmt.Sprintf("%s/component=%d", tt.name, modified), func(t *testing.T) {
				c := newTestCluster(2, 8)
				c.preemptByQOS(partition.PreemptRequeue)
				components := c.startHetJob(8, 8)
				c.now += minute
				tt.setup(c, components[modified])
				high := c.submit(qosJob("high", 8)) // needs the node of only one component

				plan := c.runCycle()
				if !tt.preempted {
					wantPreempted(t, plan)
					return
				}
				wantPreempted(t, plan, components[0].ID)
				if got := plan.Preempt[0]; got.Requeue != tt.requeue || got.Grace != tt.grace {
					t.Errorf("preemption = %+v, want requeue %t and grace %d", got, tt.requeue, tt.grace)
				}
				wantPlanned(t, plan, high, c.now+job.Time(tt.grace)*view.Second+view.Overrun)

				for _, component := range components {
					c.finish(component.ID)
				}
				wantStarts(t, c.runCycle(), high)
			})
		}
	}
}

func TestHetJob_PreemptionFreesAllComponents(t *testing.T) {
	c := newTestCluster(2, 8)
	c.preemptByQOS(partition.PreemptCancel)
	components := c.startHetJob(8, 8)
	c.now += minute
	wide := c.submit(cpuJob(16, 60), withQOS("high"))

	plan := c.runCycle()
	wantPreempted(t, plan, components[0].ID)
	wantPlannedAfterVictims(t, c, plan, wide, 1, 2)
}

func TestHetJob_PreemptionCostCountsAllComponents(t *testing.T) {
	c := newTestCluster(3, 8)
	c.preemptByQOS(partition.PreemptCancel)
	c.startHetJob(5, 5)
	single := c.submit(qosJob("low", 8)) // larger than one component, smaller than both
	c.startJobs()
	c.now += minute
	c.submit(qosJob("high", 8))
	wantPreempted(t, c.runCycle(), single)
}

// A heterogeneous job preempts only if all its components can then start.
func TestHetJob_PreemptsForAllComponents(t *testing.T) {
	tests := []struct {
		name    string
		running []string // the QOS of the job on each node; empty if the node is idle
		want    []job.ID
		nodes   []job.NodeID
	}{
		{"two victims", []string{"low", "low", "mid"}, []job.ID{1, 2}, []job.NodeID{1, 2}},
		{"one victim and an idle node", []string{"low", "mid", ""}, []job.ID{1}, []job.NodeID{1, 3}},
		{"too few victims", []string{"low", "mid", "mid"}, nil, nil},
	}
	for _, tt := range tests {
		withAndWithoutGrid(t, tt.name, func(t *testing.T, grid int) {
			c := newTestCluster(3, 8)
			c.grid = grid
			c.preemptByQOS(partition.PreemptCancel)
			c.fillNodes(tt.running...)
			ids := c.submitHetJob(qosJob("high", 8), qosJob("high", 8))

			plan := c.runCycle()
			wantPreempted(t, plan, tt.want...)
			if tt.want == nil {
				return
			}
			wantPlannedAfterVictims(t, c, plan, ids[0], tt.nodes...)

			c.commitPromises(plan)
			for _, victim := range tt.want {
				c.cancel(victim, c.now+view.Overrun)
			}
			plan = c.runCycle()
			wantPreempted(t, plan)
			if promiseOf(plan, ids[0]) == nil {
				t.Errorf("job %d lost its promise while its victims terminate: %+v", ids[0], plan.Promises)
			}

			for _, victim := range tt.want {
				c.finish(victim)
			}
			wantStarts(t, c.runCycle(), ids...)
		})
	}
}
