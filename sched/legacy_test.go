package sched

import (
	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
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

func (c *testCluster) keep(p *Plan)             { c.commitPromises(p) }
func (c *testCluster) end(id job.ID)            { c.finish(id) }
func (c *testCluster) ahead(f jobOption) job.ID { return c.submitFirst(f) }
func (c *testCluster) steady() *Plan            { return c.settle() }
func (c *testCluster) quick() *Plan             { return c.runQuickCycle() }
func (p *Plan) promise(id job.ID) *view.Promise { return promiseOf(p, id) }
func (p *Plan) delay(id job.ID) *Delay          { return delayOf(p, id) }
