package sched

import (
	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/internal/schedtest"
)

// Former names of the helpers in cluster_test.go.

type world = testCluster

var (
	newWorld     = newTestCluster
	anyWorld     = drawCluster
	anyJob       = schedtest.DrawJob
	ask          = cpuJob
	whole        = exclusiveJob
	of           = qosJob
	ofRoot       = asRoot
	victims      = preempted
	byQOS        = (*testCluster).preemptByQOS
	nothingTwice = func(t *rapid.T, c *testCluster) { checkNotOverallocated(t, c) }
)

func onNode(name string, limit job.Minutes) jobOption {
	return combine(cpuJob(4, limit), withNodeList(name))
}

func (c *testCluster) node(i int, f func(*partition.Node)) { c.updateNode(i, f) }
func (c *testCluster) plan() *Plan                         { return c.runCycle() }
func (c *testCluster) jobOf(id job.ID) *job.Job            { return c.runningJob(id) }
func (p *Plan) verdict(id job.ID) *Diagnosis               { return p.diagnosisOf(id) }

func (c *testCluster) schedule(now job.Time, b Budget) *Plan {
	c.refresh()
	return Schedule(&c.View, now, b)
}
