package state

import (
	"testing"

	"muster/conf/settings"
	"muster/job"
)

func TestProgramExit_GatesStartAndEnd(t *testing.T) {
	h := newHarness(t)
	cluster := testCluster("n1", "n2", "n3", "n4")
	cluster.Programs.PrologSlurmctld = []string{"/prolog"}
	cluster.Programs.EpilogSlurmctld = []string{"/epilog"}
	h.must(&Configure{Cluster: cluster})
	id := h.submit(func(j *NewJob) { j.Request.Requeue = true })
	want := func(state string) {
		t.Helper()
		if j := h.job(id); job.StateName(j.State, j.Flags, true) != state {
			t.Fatalf("the job is %s, want %s", job.StateName(j.State, j.Flags, true), state)
		}
	}
	h.start(id, "n1")
	want("CF")
	h.mustFail(Stale, &ProgramExit{Job: id, Epilog: true})
	h.must(&ProgramExit{Job: id, Failure: "no disk"})
	want("CG")
	h.must(&ProgramExit{Job: id, Epilog: true})
	h.wantState(id, job.Pending, job.ReasonBeginTime)

	h.now = h.m.Snapshot().Cluster().Policy.BeginAfterRequeue(h.now)
	h.must(&Tick{})
	h.start(id, "n1")
	h.mustFail(Stale, &ProgramExit{Job: id})
	h.must(&ProgramExit{Job: id, Attempt: 1})
	want("R")
	h.exit(id, 0)
	want("CG")
	h.must(&ProgramExit{Job: id, Attempt: 1, Epilog: true})
	want("CD")
}

func TestProgramExit_FailedPrologRequeuesAllComponents(t *testing.T) {
	h := newHarness(t)
	h.reconfigure(func(c *settings.Cluster) { c.Programs.PrologSlurmctld = []string{"/prolog"} })
	ids := h.submitHet(2)
	h.startHetOnTwoNodes(ids)
	h.must(&ProgramExit{Job: ids[1], Failure: "no disk"})
	h.wantState(ids[0], job.Pending, job.ReasonBeginTime)
	h.wantState(ids[1], job.Pending, job.ReasonBeginTime)
}
