package state

import (
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/event"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
)

func newIdleHarness(t *testing.T) *harness {
	h := newHarness(t)
	h.reconfigure(func(c *settings.Cluster) {
		c.Mail.Program = "/bin/mail"
		for i := range c.Nodes {
			c.Nodes[i].GRES = gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}}}
		}
	})
	return h
}

// reportIdle reports that each of the jobs has left count GPUs unused for half an hour.
func (h *harness) reportIdle(count uint32, ids ...job.ID) {
	h.t.Helper()
	report := &ReportIdleGPUs{}
	for _, id := range ids {
		report.Findings = append(report.Findings, IdleFinding{Run: RunOf(h.job(id)), Idle: job.IdleGPUs{Count: count, ShortestSeconds: 1800, LongestSeconds: 1800}})
	}
	h.must(report)
}

func (h *harness) wantIdleReports(mails int, events string) {
	h.t.Helper()
	var types []string
	for e := range h.m.Snapshot().Events(0) {
		if e.Type == event.JobGPUsIdle || e.Type == event.JobGPUsUsed {
			types = append(types, strings.TrimPrefix(string(e.Type), "job.gpus-"))
		}
	}
	wantEqual(h.t, "events", strings.Join(types, " "), events)
	wantEqual(h.t, "mails", len(h.mails()), mails)
}

func TestReportIdleGPUs_TellsTheOwnerOnceAndEmitsEachChange(t *testing.T) {
	h := newIdleHarness(t)
	id := h.submit(nil)
	h.startOnGPU(id, "n1", "n2")
	h.reportIdle(0, id)
	h.wantIdleReports(0, "")
	h.reportIdle(1, id)
	restored := mustRestore(t, encodeSnapshot(t, h.m.Snapshot())).Snapshot()
	checkSameSnapshots(t, h.m.Snapshot(), restored)
	wantEqual(t, "news after a restore", restored.IsIdleNews(restored.Job(id), job.IdleGPUs{Count: 1}, h.now.Add(2*idleMailInterval)), false)
	h.reportIdle(1, id)
	h.wantIdleReports(1, "idle")

	h.now = h.now.Add(2 * idleMailInterval)
	for _, count := range []uint32{2, 2, 0, 0, 2} {
		h.reportIdle(count, id)
	}
	h.wantIdleReports(1, "idle idle used idle")
	wantEqual(t, "state", h.job(id).State, job.Running)
	wantEqual(t, "notice", *h.job(id).Notice, job.Notice{
		Number: 1, IsAdvice: true, Text: "Job 1 has not used 1 of its 2 GPUs for 30 minutes. If that is not intended, end the job or request fewer GPUs.",
	})
}

func TestReportIdleGPUs_MailsOnceForAnArrayAndSpacesOtherMails(t *testing.T) {
	h := newIdleHarness(t)
	array := h.submitArray(nil, 0, 1, 2)
	startTask := func(task uint32, node string) job.ID {
		start := h.startCmd(h.m.Snapshot().ArrayTask(array, task).ID, task, 0, node)
		start.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(0)}}
		return h.must(start).Jobs[0]
	}
	h.reportIdle(1, startTask(0, "n1"), startTask(1, "n2"))
	other := h.submit(nil)
	h.startOnGPU(other, "n3")
	h.reportIdle(1, other)
	h.wantIdleReports(1, "idle idle idle")

	h.now = h.now.Add(idleMailInterval)
	h.reportIdle(1, startTask(2, "n4"))
	h.wantIdleReports(1, "idle idle idle idle")
	h.reportIdle(1, other)
	h.wantIdleReports(2, "idle idle idle idle")
}

func TestReportIdleGPUs_SkipsStaleFindings(t *testing.T) {
	h := newIdleHarness(t)
	id := h.submit(nil)
	h.startOnGPU(id, "n1")
	idle := job.IdleGPUs{Count: 1}
	h.must(&ReportIdleGPUs{Findings: []IdleFinding{{Run: Run{Job: id, Attempt: 1}, Idle: idle}, {Run: Run{Job: 99}, Idle: idle}}})
	run := RunOf(h.job(id))
	h.exit(id, 0)
	h.must(&ReportIdleGPUs{Findings: []IdleFinding{{Run: run, Idle: idle}}})
	h.wantIdleReports(0, "")
	h.mustFail(Invalid, &ReportIdleGPUs{Findings: make([]IdleFinding, MaxIdleFindings+1)})
}
