package state

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/job"
)

// foreignJob returns the record of a job of another cluster that ran for ran seconds and ended ago
// seconds ago.
func (h *harness) foreignJob(id job.ID, ran, ago job.Time) job.Job {
	end := h.now - ago*1000
	return job.Job{
		ID: id, Owner: &job.Owner{UID: 7, User: "user"}, Request: &job.Request{Partitions: []string{"main"}}, State: job.Completed,
		Account: "acct", QOS: "q", Times: job.Times{Submit: end - ran*1000, Start: end - ran*1000, End: end},
		Alloc: &job.Allocation{Partition: "main", CPUs: 3, Billing: 3, Nodes: []job.Share{{Node: 1 << 31, Name: "old", CPUs: 3}}},
	}
}

// Imported jobs go to the outbox, are charged their decayed usage, and keep new jobs from reusing
// their IDs.
func TestImportJobs(t *testing.T) {
	const halfLife = 86400
	h := newUsageHarness(t, halfLife, accounting.QOS{})
	h.now += 1e12
	h.must(&Tick{})
	_, next := h.m.Snapshot().OutboxRange()
	h.must(&ImportJobs{Jobs: []job.Job{h.foreignJob(4000, 1000, 0), h.foreignJob(30, 1000, halfLife)}, Charge: true})
	var ids []job.ID
	for _, j := range h.m.Snapshot().OutboxJobs(next) {
		if !j.Imported || j.SLUID == 0 {
			t.Errorf("record %+v", j)
		}
		ids = append(ids, j.ID)
	}
	if len(ids) != 2 || ids[0] != 4000 || ids[1] != 30 || h.m.Snapshot().Job(4000) != nil {
		t.Errorf("imported %v", ids)
	}
	if raw := h.assocUsage(); raw < 4440 || raw > 4510 { // 3 CPUs for 1000 s, plus about half of that for the older job
		t.Errorf("charged %d", raw)
	}
	if id := h.submit(nil); id != 4001 {
		t.Errorf("the next job is %d", id)
	}
	before := h.assocUsage()
	h.must(&ImportJobs{Jobs: []job.Job{h.foreignJob(31, 1000, 0)}})
	if h.assocUsage() != before {
		t.Error("import without Charge changed the usage")
	}
}

// One invalid record rejects the whole import.
func TestImportJobs_RejectsInvalidRecords(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	for name, corrupt := range map[string]func(*job.Job){
		"ended":    func(j *job.Job) { j.State = job.Running },
		"now":      func(j *job.Job) { j.Times.End = h.now + 60_000 },
		"id":       func(j *job.Job) { j.ID = maxImportedID + 1 },
		"no owner": func(j *job.Job) { j.Owner = nil },
		"scripts ": func(j *job.Job) { j.Request.Batch.Script[0] = 1 },
	} {
		bad := h.foreignJob(12, 5, 5)
		corrupt(&bad)
		_, next := h.m.Snapshot().OutboxRange()
		res := h.apply(NewEnvelope(&ImportJobs{Jobs: []job.Job{h.foreignJob(11, 5, 5), bad}}, h.actor, RequestID{}))[0]
		if _, now := h.m.Snapshot().OutboxRange(); res.Code != Invalid || !strings.Contains(res.Text, name) || now != next {
			t.Errorf("%s: %+v, %d records", name, res, now-next)
		}
	}
}

// The usage of a deleted association stays with the nearest account above it.
func TestDeletedAssociationLeavesItsUsage(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	h.must(&Tick{})
	change := func(remove bool) {
		h.must(&UpdateRegistry{BaseSerial: h.m.Snapshot().Registry().Serial, Changes: []accounting.Change{
			{Delete: remove, Account: &accounting.Account{Name: "old"}},
			{Delete: remove, Assoc: &accounting.Association{Account: "old", Parent: "acct"}},
			{Delete: remove, Assoc: &accounting.Association{Account: "old", User: "user"}},
		}})
	}
	change(false)
	h.must(&ImportJobs{Usage: []accounting.Usage{{Account: "old", User: "user", Raw: accounting.NewTRESSeconds(1, 500)}}, UsageAt: h.now})
	change(true)
	if got := h.m.Snapshot().SubtreeUsage("acct").Raw.Seconds(); got != 500 {
		t.Errorf("the parent has %d, want 500", got)
	}
	if listed := h.m.Snapshot().ImportedUsage(); len(listed) != 1 || listed[0].Account != "acct" || listed[0].User != "" {
		t.Errorf("the imported usage is listed as %+v", listed)
	}
	h.must(&ImportJobs{Usage: []accounting.Usage{{Account: "acct", Raw: accounting.NewTRESSeconds(1, 600)}}, UsageAt: h.now})
	if got := h.m.Snapshot().SubtreeUsage("acct").Raw.Seconds(); got != 600 {
		t.Errorf("after a later import the parent has %d, want 600", got)
	}
}

func TestImportJobs_AcceptsOnlyPastNodeEvents(t *testing.T) {
	h := newHarness(t)
	for _, e := range []accounting.Event{
		{From: 1, To: 2},
		{Kind: accounting.Reserved, From: 1, To: 2},
		{Kind: accounting.NodeDown, To: 2},
		{Kind: accounting.NodeDown, From: 2, To: 2},
		{Kind: accounting.NodeDown, From: 1, To: h.now + eightHours},
	} {
		h.mustFail(Invalid, &ImportJobs{Events: []accounting.Event{e}})
	}
	down := accounting.Event{Kind: accounting.NodeDown, Name: "old", From: 1000, To: 5000}
	h.must(&ImportJobs{Events: []accounting.Event{down}, ExportedAt: 6000})
	h.must(&ImportJobs{})
	wantEqual(t, "events", len(h.events("old")), 1)
	wantEqual(t, "export time", h.m.Snapshot().counters.ExportedAt, 6000)
}

func TestImportJobs_ChargesTheAccountOfAFormerUser(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	j := h.foreignJob(50, 100, 10)
	j.Owner.User = "former"
	h.must(&ImportJobs{Jobs: []job.Job{j}, Charge: true})
	wantEqual(t, "usage", h.m.Snapshot().Usage("acct", "", "", "").Raw.Seconds(), 300)
}
