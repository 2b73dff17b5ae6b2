package sched

import (
	"testing"

	"muster/job"
)

func asReplica(j *job.Job) { j.Request.Endpoint = &job.Endpoint{Service: 1} }

func TestReplicas_PreferDifferentNodes(t *testing.T) {
	c := newTestCluster(2, 8)
	c.submit(cpuJob(1, 10), asReplica)
	c.startJobs()
	var ids []job.ID
	for range 3 {
		ids = append(ids, c.submit(cpuJob(1, 10), asReplica))
	}
	plan := c.runCycle()
	wantNodes(t, plan, ids[0], "n2")
	if third, fourth := nodesOf(plan, ids[1]), nodesOf(plan, ids[2]); len(plan.Starts) != 3 || third[0] == fourth[0] {
		t.Errorf("the third replica starts on %v and the fourth on %v", third, fourth)
	}
}

func TestReplicas_ShareNodeRatherThanWait(t *testing.T) {
	c := newTestCluster(2, 8)
	c.occupy("n2")
	first := c.submit(cpuJob(1, 10), asReplica)
	second := c.submit(cpuJob(1, 10), asReplica)
	wantStarts(t, c.runCycle(), first, second)
}
