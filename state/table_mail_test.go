package state

import (
	"fmt"
	"slices"
	"testing"

	"muster/internal/taskset"
	"muster/job"
)

const allMails = job.MailInvalidDepend | job.MailBegin | job.MailEnd | job.MailFail | job.MailRequeue | job.MailTimeLimitMask

// mails returns the queued mails as strings, oldest first.
func (h *harness) mails() []string {
	names := map[uint32]string{job.MailInvalidDepend: "invalid", job.MailBegin: "begin", job.MailEnd: "end", job.MailFail: "fail", job.MailRequeue: "requeue",
		job.MailTimeLimit: "100", job.MailTimeLimit90: "90", job.MailTimeLimit80: "80", job.MailTimeLimit50: "50"}
	out := []string{}
	for _, e := range h.m.Snapshot().Mails() {
		text := fmt.Sprintf("%s %d", names[e.Event], e.Job)
		if e.Event == job.MailEnd || e.Event == job.MailFail {
			text += fmt.Sprintf(" %s %d-%d", e.State, e.MinStatus, e.MaxStatus)
		}
		if e.Summary {
			text += " summary"
		}
		if e.HasSeconds {
			text += fmt.Sprintf(" %ds", e.Seconds)
		}
		out = append(out, text)
	}
	return out
}

func (h *harness) wantMails(want ...string) {
	h.t.Helper()
	if got := h.mails(); !slices.Equal(got, want) {
		h.t.Errorf("queued mails:\n got %q\nwant %q", got, want)
	}
}

// withMail returns a submit option that requests the given mail types.
func withMail(types uint32) func(*NewJob) {
	return func(n *NewJob) { n.Request.Mail.Types = types }
}

// Checks which mails an ordinary job triggers.
func TestMail_JobEvents(t *testing.T) {
	end := func(to job.State, then job.Action) func(*harness, job.ID) {
		return func(h *harness, id job.ID) {
			h.start(id, "n1")
			h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: to, Then: then})
			h.exit(id, 5)
		}
	}
	run := func(code uint32) func(*harness, job.ID) {
		return func(h *harness, id job.ID) {
			h.start(id, "n1")
			h.exit(id, code)
		}
	}
	for name, c := range map[string]struct {
		types uint32
		do    func(*harness, job.ID)
		want  []string
	}{
		"success":             {allMails, run(0), []string{"begin 1 1s", "end 1 COMPLETED 0-0 0s"}},
		"failure":             {allMails, run(3), []string{"begin 1 1s", "fail 1 FAILED 768-768 0s"}},
		"failure, end wanted": {job.MailEnd, run(3), []string{"end 1 FAILED 768-768 0s"}},
		"success, only fail":  {job.MailFail, run(0), []string{}},
		"none wanted":         {0, run(0), []string{}},
		"cancelled running":   {allMails, end(job.Cancelled, 0), []string{"begin 1 1s", "end 1 CANCELLED 0-0 1s"}},
		"limit":               {allMails, end(job.Timeout, 0), []string{"begin 1 1s", "fail 1 TIMEOUT 0-0 1s"}},
		"preempted, requeued": {allMails, end(job.Preempted, job.ActionRequeue), []string{"begin 1 1s", "requeue 1 1s"}},
		"preempted":           {allMails, end(job.Preempted, 0), []string{"begin 1 1s", "fail 1 PREEMPTED 0-0 1s"}},
		"requeued manually": {allMails, func(h *harness, id job.ID) {
			h.start(id, "n1")
			h.must(&Requeue{Targets: []Target{{Job: id}}})
			h.exit(id, 0)
		}, []string{"begin 1 1s", "requeue 1 1s"}},
		"requeued after its end": {allMails, func(h *harness, id job.ID) {
			run(0)(h, id)
			h.must(&Requeue{Targets: []Target{{Job: id}}})
		}, []string{"begin 1 1s", "end 1 COMPLETED 0-0 0s", "requeue 1"}},
		"cancelled while pending": {allMails, func(h *harness, id job.ID) { h.cancel(Target{Job: id}) }, []string{"end 1 CANCELLED 0-0"}},
		"suspended time does not count": {job.MailEnd, func(h *harness, id job.ID) {
			h.start(id, "n1")
			h.must(&Suspend{Targets: []Target{{Job: id}}})
			h.now += 100_000
			h.must(&Suspend{Targets: []Target{{Job: id}}, Resume: true})
			h.exit(id, 0)
		}, []string{"end 1 COMPLETED 0-0 1s"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			c.do(h, h.submit(withMail(c.types)))
			h.wantMails(c.want...)
		})
	}
}

// A dependency that can never be satisfied triggers mail, whether or not the job is then
// cancelled.
func TestMail_InvalidDependency(t *testing.T) {
	for _, kill := range []job.TriState{job.No, job.Yes} {
		h := newHarness(t)
		first := h.submit(nil)
		h.submit(func(n *NewJob) {
			n.Request.Mail.Types = job.MailInvalidDepend
			n.Request.KillOnInvalidDep = kill
			n.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: first, Task: job.NoTask}}
		})
		h.wantMails()
		h.start(first, "n1")
		h.exit(first, 1)
		h.wantMails("invalid 2")
	}
}

// Each time limit event is sent once and then cleared from the request.
func TestMail_TimeLimits(t *testing.T) {
	h := newHarness(t)
	id := h.submit(withMail(job.MailTimeLimit50 | job.MailTimeLimit90))
	h.start(id, "n1")
	all := &QueueLimitMail{List: []LimitMail{{Job: id, Events: job.MailTimeLimitMask}}}
	h.now += 300_000
	h.must(&QueueLimitMail{List: []LimitMail{{Job: id, Events: job.MailTimeLimit50 | job.MailTimeLimit80}}})
	h.wantMails("50 1 301s")
	if got := h.job(id).UnsentLimitMail(); got != job.MailTimeLimit90 {
		t.Errorf("mail types after the first mail: %b", got)
	}
	h.must(all)
	h.wantMails("50 1 301s", "90 1 302s")
	if res := h.do(all); len(res.Skipped) != 1 {
		t.Errorf("the third time: %+v", res)
	}
	if res := h.do(&QueueLimitMail{List: []LimitMail{{Job: 99, Events: job.MailTimeLimitMask}}}); len(res.Skipped) != 1 {
		t.Errorf("unknown job: got %+v, want 1 skip", res)
	}
}

// submitMailArray submits an array with tasks 0 to n-1 and the given mail types.
func (h *harness) submitMailArray(n int, types uint32) job.ID {
	return h.submit(func(j *NewJob) {
		j.Request.Mail.Types = types
		j.Tasks = taskset.Range(0, n)
	})
}

// runTask starts an array task on its own core and returns its job ID.
func (h *harness) runTask(array job.ID, task uint32) job.ID {
	h.t.Helper()
	rest := h.m.Snapshot().ArrayTask(array, task)
	return h.must(h.startCmd(rest.ID, task, int(task), "n1")).Jobs[0]
}

// By default an array sends mail as a whole, at its first start and its last end.
func TestMail_Array(t *testing.T) {
	h := newHarness(t)
	id := h.submitMailArray(3, allMails)
	first := h.runTask(id, 0)
	second := h.runTask(id, 1)
	h.exit(first, 2)
	last := h.runTask(id, 2)
	h.exit(second, 0)
	h.wantMails("begin 1 summary 1s")
	h.exit(last, 0)
	h.wantMails("begin 1 summary 1s", "fail 1 COMPLETED 0-512 summary")
}

func TestMail_CancelledArray(t *testing.T) {
	h := newHarness(t)
	id := h.submitMailArray(3, allMails)
	h.exit(h.runTask(id, 0), 0)
	h.cancel(Target{Job: id})
	h.wantMails("begin 1 summary 1s", "end 1 CANCELLED 0-9 summary")
}

func TestMail_ArrayTasks(t *testing.T) {
	h := newHarness(t)
	id := h.submitMailArray(2, job.MailEnd|job.MailArrayTasks)
	for task := range uint32(2) {
		h.exit(h.runTask(id, task), task)
	}
	h.wantMails("end 2 COMPLETED 0-0 0s", "end 1 FAILED 256-256 0s")
}

// Only the first component of a heterogeneous job sends mail.
func TestMail_HetJob(t *testing.T) {
	h := newHarness(t)
	n := newJob()
	n.Request.Mail.Types = allMails
	ids := h.must(&Submit{Jobs: []NewJob{n, n}}).Jobs
	h.cancel(Target{Job: ids[0]}, Target{Job: ids[1]})
	h.wantMails(fmt.Sprintf("end %d CANCELLED 0-0", ids[0]))
}

// The mail queue survives a restore, drops acknowledged mails, and is bounded.
func TestMail_Queue(t *testing.T) {
	h := newHarness(t)
	for range 3 {
		h.cancel(Target{Job: h.submit(withMail(job.MailEnd))})
	}
	again := mustRestore(t, encodeSnapshot(t, h.m.Snapshot()))
	checkSameSnapshots(t, h.m.Snapshot(), again.Snapshot())
	numbers := []uint64{}
	for n := range again.Snapshot().Mails() {
		numbers = append(numbers, n)
	}
	if !slices.Equal(numbers, []uint64{1, 2, 3}) {
		t.Fatalf("numbers after a restore: %v", numbers)
	}
	h.must(&AckMail{Numbers: []uint64{2, 77}})
	h.wantMails("end 1 CANCELLED 0-0", "end 3 CANCELLED 0-0")
	h.must(&AckMail{Numbers: []uint64{1, 3}})
	h.wantMails()
	m := h.m
	for n := range uint64(maxQueuedMails + 5) {
		m.queueMail(job.MailEnd, job.MailEvent{Job: job.ID(n)}, job.MailEnd)
	}
	if m.work.mails.Len() != maxQueuedMails || m.work.counters.MailDropped != 5 {
		t.Errorf("%d mails are queued and %d were dropped", m.work.mails.Len(), m.work.counters.MailDropped)
	}
}

// No mail is queued if no mail program is configured.
func TestMail_NoMailProgram(t *testing.T) {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Mail.Program = ""
	h.must(&Configure{Cluster: c})
	h.cancel(Target{Job: h.submit(withMail(job.MailEnd))})
	h.wantMails()
}

func TestMail_RecoveryInPlace(t *testing.T) {
	const text = "restarted after the failure of n2, replaced by n3"
	for types, want := range map[uint32][]string{job.MailFail: {text}, job.MailRequeue: {text}, job.MailFail | job.MailRequeue: {text}, job.MailEnd: nil} {
		h := newRecoveryHarness(t)
		id := h.submit(func(j *NewJob) {
			j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob
			j.Request.Mail.Types = types
		})
		h.start(id, "n1", "n2")
		for _, event := range []string{"broken:n2", "stops:n1,n2", "replace:n2>n3"} {
			h.applyRecoveryEvent(id, event)
		}
		var got []string
		for _, e := range h.m.Snapshot().Mails() {
			got = append(got, e.Recovery)
		}
		if !slices.Equal(got, want) {
			t.Errorf("mail types %b: got %q, want %q", types, got, want)
		}
	}
}

func TestMail_RequeueIsNotACancellation(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.submit(func(j *NewJob) { j.Request.Mail.Types = job.MailRequeue })
	h.start(id, "n1")
	h.must(&Requeue{Targets: []Target{{Job: id}}})
	var states []job.State
	for _, e := range h.m.Snapshot().Mails() {
		states = append(states, e.State)
	}
	if !slices.Equal(states, []job.State{job.Pending}) {
		t.Errorf("got mails with the states %v, want PENDING", states)
	}
}
