package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/health"
	"muster/internal/bitset"
	"muster/job"

	"pgregory.net/rapid"
)

// submitHet submits a heterogeneous job with n components.
func (h *harness) submitHet(n int) []job.ID {
	h.t.Helper()
	jobs := make([]NewJob, n)
	for i := range jobs {
		jobs[i] = newJob()
	}
	return h.must(&Submit{Jobs: jobs}).Jobs
}

// hetCmd returns a command that starts the components on consecutive cores of one node.
func (h *harness) hetCmd(node string, ids ...job.ID) *StartHet {
	c := &StartHet{}
	for i, id := range ids {
		c.Components = append(c.Components, *h.startCmd(id, job.NoTask, i, node))
	}
	return c
}

func TestHetJob_StartsTogether(t *testing.T) {
	h := newHarness(t)
	ids := h.submitHet(3)
	if res := h.must(h.hetCmd("n1", ids...)); !slices.Equal(res.Jobs, ids) {
		t.Errorf("started %v, want %v", res.Jobs, ids)
	}
	for _, id := range ids {
		h.wantState(id, job.Running, job.ReasonNone)
	}
	r := h.m.Snapshot()
	if u := r.NodeUse(r.NodeByName("n1").ID); u.Jobs != 3 || u.CPUs != 3 || u.MemoryMB != 300 {
		t.Errorf("use of n1: %+v", u)
	}
}

// If the components fit individually but not together, none starts and no resources stay
// allocated.
func TestHetJob_CheckedTogether(t *testing.T) {
	for name, f := range map[string]func(h *harness, c *StartHet){
		"one core": func(_ *harness, c *StartHet) { c.Components[1].Alloc.Nodes[0].Cores = bitset.Of(0) },
		"CPUs": func(_ *harness, c *StartHet) {
			c.Components[0].Alloc.Nodes[0].CPUs, c.Components[1].Alloc.Nodes[0].CPUs = 2, 3
		},
		"memory": func(_ *harness, c *StartHet) {
			c.Components[0].Alloc.Nodes[0].MemoryMB, c.Components[1].Alloc.Nodes[0].MemoryMB = 4000, 4001
		},
		"whole node": func(_ *harness, c *StartHet) { c.Components[1].Alloc.Nodes[0].WholeNode = true },
		"licenses": func(_ *harness, c *StartHet) {
			for i := range c.Components {
				c.Components[i].Alloc.Licenses = []job.License{{Name: "lic", Count: 2}}
			}
		},
		"device": func(_ *harness, c *StartHet) {
			for i := range c.Components {
				c.Components[i].Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(1)}}
			}
		},
		"named twice": func(_ *harness, c *StartHet) { c.Components[1].Job = c.Components[0].Job },
		"one missing": func(_ *harness, c *StartHet) { c.Components = c.Components[:1] },
		"none":        func(_ *harness, c *StartHet) { c.Components = nil },
		"another job added": func(h *harness, c *StartHet) {
			c.Components = append(c.Components, *h.startCmd(h.submit(nil), job.NoTask, 3, "n2"))
		},
		"second held": func(h *harness, c *StartHet) {
			held := job.HeldByUser
			h.must(&Update{Target: Target{Job: c.Components[1].Job}, Hold: &held})
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			ids := h.submitHet(2)
			c := h.hetCmd("n1", ids...)
			f(h, c)
			h.mustFail(NoLongerFits, c)
			r := h.m.Snapshot()
			if u := r.NodeUse(r.NodeByName("n1").ID); u != nil || r.LicenseUse("lic") != 0 {
				t.Errorf("after the rejection n1 has use %+v and %d licenses are in use", u, r.LicenseUse("lic"))
			}
			for _, id := range ids {
				if s := h.job(id).State; s != job.Pending {
					t.Errorf("component %d is %s", id, s)
				}
			}
			checkInvariants(t, r)
		})
	}
	h := newHarness(t)
	ids := h.submitHet(2)
	h.mustFail(NoLongerFits, h.startCmd(ids[0], job.NoTask, 0, "n1"))
	h.mustFail(NoSuchJob, h.hetCmd("n1", ids[0], 999))
	h.mustFail(NoLongerFits, h.hetCmd("n1", h.submit(nil), h.submit(nil)))
}

// For any requested allocations, either all components start or none does.
func TestHetJob_StartIsAtomic(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		h := newHarness(rt)
		ids := h.submitHet(rapid.IntRange(2, 4).Draw(rt, "components"))
		c := &StartHet{}
		for _, id := range ids {
			node := rapid.SampledFrom([]string{"n1", "n2"}).Draw(rt, "node")
			s := h.startCmd(id, job.NoTask, rapid.IntRange(0, 4).Draw(rt, "core"), node)
			s.Alloc.Nodes[0].MemoryMB = uint64(1000 * rapid.IntRange(0, 5).Draw(rt, "GB"))
			s.Alloc.Licenses = []job.License{{Name: "lic", Count: uint32(rapid.IntRange(1, 2).Draw(rt, "licenses"))}}
			c.Components = append(c.Components, *s)
		}
		before := h.m.Snapshot().LicenseUse("lic")
		res := h.do(c)
		want := job.Pending
		if res.Code == OK {
			want = job.Running
		} else if got := h.m.Snapshot().LicenseUse("lic"); got != before {
			rt.Fatalf("start was rejected, but %d licenses are in use, want %d", got, before)
		}
		for _, id := range ids {
			if got := h.job(id).State; got != want {
				rt.Fatalf("result is %d %q, but component %d is %s", res.Code, res.Text, id, got)
			}
		}
		checkInvariants(rt, h.m.Snapshot())
	})
}

// Only the first component runs the batch script. When that ends, the other components end with
// its exit code.
func TestHetJob_EndsWithLeader(t *testing.T) {
	h := newHarness(t)
	ids := h.submitHet(2)
	h.must(h.hetCmd("n1", ids...))
	h.exit(ids[0], 3)
	for _, id := range ids {
		j := h.job(id)
		if j.State != job.Failed || j.Attempt.Result.ExitCode != 3 || j.Times.End == 0 {
			t.Errorf("component %d is %s with %+v, want FAILED with exit code 3", j.Het.Offset, j.State, j.Attempt.Result)
		}
	}
}

// If any component is requeued on its own, the whole heterogeneous job is requeued.
func TestHetJob_ScriptFailsFromTimeLimitOfComponent(t *testing.T) {
	for name, tt := range map[string]struct {
		limit    job.Minutes // of the second component; the first has 10
		elapsed  time.Duration
		reported bool
		code     uint32
		want     job.State
	}{
		"reported":          {10, 0, true, 1, job.Timeout},
		"not yet reported":  {10, 10 * time.Minute, false, 1, job.Timeout},
		"time is left":      {10, 9 * time.Minute, false, 1, job.Failed},
		"script succeeds":   {10, 0, true, 0, job.Completed},
		"a different limit": {5, 5 * time.Minute, true, 1, job.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			ids := h.submitHet(2)
			start := h.hetCmd("n1", ids...)
			start.Components[1].Limit = tt.limit
			h.must(start)
			h.now = h.now.Add(tt.elapsed)
			if tt.reported {
				h.must(&AttemptReport{Job: ids[1], Node: "n1", TimedOut: true, At: h.now})
			}
			h.exit(ids[0], tt.code)
			if got := h.job(ids[0]).State; got != tt.want {
				t.Errorf("the job is %s, want %s", got, tt.want)
			}
		})
	}
}

func TestHetJob_RequeuedTogether(t *testing.T) {
	for _, lost := range []int{0, 1, 2} {
		t.Run(fmt.Sprint("the node of component ", lost), func(t *testing.T) {
			h := newHarness(t)
			ids := h.submitHet(3)
			c := &StartHet{}
			nodes := []string{"n1", "n2", "n3"}
			for i, id := range ids {
				c.Components = append(c.Components, *h.startCmd(id, job.NoTask, 0, nodes[i]))
			}
			h.must(c)
			h.lose(h.m.Snapshot().NodeByName(nodes[lost]).ID)
			for i, id := range ids {
				if i == lost {
					continue
				}
				if j := h.job(id); j.State.IsActive() && (j.Attempt.Cancel == nil || j.Attempt.Ending.Flags()&job.Requeued == 0) {
					t.Errorf("component %d is still running: %+v", i, j)
				}
				h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: nodes[i], Ended: true, Released: true})
			}
			for i, id := range ids {
				if j := h.job(id); j.State != job.Pending || j.Attempt.Number != 1 {
					t.Errorf("component %d is %s at attempt %d, want PENDING at 1", i, j.State, j.Attempt.Number)
				}
			}
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

func TestHetJob_FailsTogether(t *testing.T) {
	nodes := []string{"n1", "n2", "n3"}
	for _, lost := range nodes {
		t.Run(lost, func(t *testing.T) {
			h := newHarness(t)
			final := newJob()
			final.Request.Requeue = false
			ids := h.must(&Submit{Jobs: []NewJob{final, final, final}}).Jobs
			c := &StartHet{}
			for i, id := range ids {
				c.Components = append(c.Components, *h.startCmd(id, job.NoTask, 0, nodes[i]))
			}
			h.must(c)
			h.lose(h.m.Snapshot().NodeByName(lost).ID)
			for i, id := range ids {
				if j := h.job(id); j.State != job.NodeFail || j.IsRequeuing() {
					t.Errorf("component %d is %s with flags %v, want NODE_FAIL", i, j.State, j.Flags)
				}
			}
			if got := h.job(ids[0]).Attempt.Result.FailedNode; got != lost {
				t.Errorf("the failed node is %q, want %s", got, lost)
			}
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

func TestHetJob_RejectsRequeueOfComponent(t *testing.T) {
	h := newHarness(t)
	ids := h.submitHet(2)
	h.must(h.hetCmd("n1", ids...))
	h.mustFail(WrongState, &Requeue{Targets: []Target{{Job: ids[1]}}})
	h.wantState(ids[1], job.Running, job.ReasonNone)
	h.must(&Requeue{Targets: []Target{{Job: ids[0]}}})
	for _, id := range ids {
		if j := h.job(id); j.Attempt.Cancel == nil || j.Attempt.Ending.Flags()&job.Requeued == 0 {
			t.Errorf("component %d is not requeued with the first: %+v", id, j)
		}
	}
}

// Preempting the first component of a heterogeneous job preempts all of them.
func TestHetJob_PreemptedTogether(t *testing.T) {
	for _, c := range []struct {
		name string
		then job.Action
		want job.State
	}{{"requeued", job.ActionRequeue, job.Pending}, {"ended", 0, job.Preempted}} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t)
			ids := h.submitHet(2)
			start := &StartHet{}
			nodes := []string{"n1", "n2"}
			for i, id := range ids {
				start.Components = append(start.Components, *h.startCmd(id, job.NoTask, 0, nodes[i]))
			}
			h.must(start)
			attempt := uint32(0)
			h.must(&Terminate{Targets: []Target{{Job: ids[0]}}, FinalState: job.Preempted, Then: c.then, Attempt: &attempt, Grace: 30})
			for i, id := range ids {
				if k := h.job(id).Attempt.Cancel; k == nil || k.FinalState != job.Preempted || k.Grace != 30 {
					t.Fatalf("component %d has termination request %+v, want Preempted with 30 s grace", i, k)
				}
			}
			for i := len(ids) - 1; i >= 0; i-- {
				h.must(&AttemptReport{Job: ids[i], Attempt: 0, Node: nodes[i], Ended: true, Released: true})
			}
			for i, id := range ids {
				if j := h.job(id); j.State != c.want {
					t.Errorf("component %d is %s, want %s", i, j.State, c.want)
				}
			}
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

// startHetOnTwoNodes runs the leader on n1, and the other component on n2.
func (h *harness) startHetOnTwoNodes(ids []job.ID) {
	h.must(&StartHet{Components: []Start{*h.startCmd(ids[0], job.NoTask, 0, "n1"), *h.startCmd(ids[1], job.NoTask, 0, "n2")}})
}

func TestHet_FaultOfOneComponentExplainsFailureOfAll(t *testing.T) {
	for order, want := range map[string]string{"fault exit": "NODE_FAIL", "exit fault": "NODE_FAIL", "exit": "FAILED"} {
		h := newHarness(t)
		ids := h.submitHet(2)
		h.startHetOnTwoNodes(ids)
		for event := range strings.FieldsSeq(order) {
			if event == "fault" {
				h.sendActive("n2", health.Finding{Check: health.CheckSXid, Severity: health.SeverityBroken})
			} else {
				h.must(&AttemptReport{Job: ids[0], Node: "n1", Ended: true, Released: true, Result: job.Result{ExitCode: 1}})
			}
		}
		h.must(&AttemptReport{Job: ids[1], Node: "n2", Released: true})
		for _, id := range ids {
			if got := h.ends(id); !slices.Equal(got, []string{want}) || h.job(id).IsTerminal() != (want == "FAILED") {
				t.Errorf("%s: component %d is %s after %v, want %s", order, id, h.job(id).State, got, want)
			}
		}
	}
}

func TestHet_EndsWithComponentThatExceedsLimit(t *testing.T) {
	h := newHarness(t)
	ids := h.submitHet(2)
	h.startHetOnTwoNodes(ids)
	h.must(&AttemptReport{Job: ids[1], Node: "n2", OverLimit: true, Detail: "scratch is full"})
	if j := h.job(ids[0]); j.State != job.Failed || j.Attempt.Result.SystemComment != "scratch is full" {
		t.Errorf("the leader is %s with the comment %q", j.State, j.Attempt.Result.SystemComment)
	}
}

func TestHet_ComponentsWaitForEachOthersBoot(t *testing.T) {
	h := newHarness(t)
	component := newJob()
	component.Request.Reboot = true
	ids := h.must(&Submit{Jobs: []NewJob{component, component}}).Jobs
	h.startHetOnTwoNodes(ids)
	for _, node := range []string{"n1", "n2"} {
		if !h.job(ids[0]).IsBooting() || !h.job(ids[1]).IsBooting() {
			t.Fatalf("a component has started before %s is back", node)
		}
		h.applyRecoveryEvent(ids[0], "reboots:"+node)
	}
	if a, b := h.job(ids[0]), h.job(ids[1]); a.IsBooting() || b.IsBooting() || a.Times.Start != b.Times.Start {
		t.Errorf("the components are %s and %s, since %d and %d", a.Attempt.Phase, b.Attempt.Phase, a.Times.Start, b.Times.Start)
	}
}

func TestHetJob_RequeueIncludesFinishedComponents(t *testing.T) {
	for _, isReleased := range []bool{false, true} {
		h := newHarness(t)
		h.reconfigure(func(c *settings.Cluster) { c.Policy.Requeueing.RequeueExit = []uint32{7} })
		ids := h.submitHet(2)
		h.startHetOnTwoNodes(ids)
		h.must(&AttemptReport{Job: ids[1], Node: "n2", Ended: true, Released: isReleased, At: h.now})
		h.exit(ids[0], 7)
		if !isReleased {
			h.must(&AttemptReport{Job: ids[1], Node: "n2", Released: true})
		}
		for _, id := range ids {
			wantEqual(t, "state", h.job(id).State, job.Pending)
			wantEqual(t, "attempt", h.job(id).Attempt.Number, 1)
		}
	}
}

func TestHetJob_DependentWaitsForAllComponents(t *testing.T) {
	h := newHarness(t)
	ids := h.submitHet(2)
	dependent := h.submit(withDependency(job.DependAfterAny, ids[0]))
	h.startHetOnTwoNodes(ids)
	for _, id := range slices.Backward(ids) {
		h.wantState(dependent, job.Pending, job.ReasonDependency)
		h.exit(id, 0)
	}
	h.wantState(dependent, job.Pending, job.ReasonNone)
}

func TestHet_EndsWithComponentThatLosesItsSnapshot(t *testing.T) {
	h := newHarness(t)
	ids := h.submitHet(2)
	h.startHetOnTwoNodes(ids)
	h.must(&AttemptReport{Job: ids[1], Node: "n2", LostSnapshot: true, Detail: "the server was killed"})
	if j := h.job(ids[1]); j.State != job.Failed || j.Attempt.Ending.Cause != job.CauseSnapshot {
		t.Errorf("the component is %s with the cause %s", j.State, j.Attempt.Ending.Cause)
	}
	if j := h.job(ids[0]); j.State != job.Failed || j.Attempt.Result.SystemComment != "the server was killed" {
		t.Errorf("the leader is %s with the comment %q", j.State, j.Attempt.Result.SystemComment)
	}
}
