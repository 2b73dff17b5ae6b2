package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/accounting"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/state/auditfields"
)

// doAudited applies a command with the given audit text.
func (h *harness) doAudited(text string, c Command) Result {
	h.t.Helper()
	h.auditText = text
	defer func() { h.auditText = "" }()
	return h.do(c)
}

// audits returns the audit records in the outbox, one string each.
func (h *harness) audits() []string {
	var out []string
	for _, r := range h.m.Snapshot().Outbox(0) {
		if a := r.Audit; a != nil {
			line := fmt.Sprintf("%s@%s %s:", a.User, a.Host, a.Request)
			for _, p := range a.Parts {
				line += fmt.Sprintf(" %s %s", p.Kind, p.Objects)
				for _, c := range p.Changes {
					line += fmt.Sprintf(" %s=%s>%s", c.Field, c.Before, c.After)
				}
			}
			out = append(out, line)
		}
	}
	return out
}

func (h *harness) wantAudits(want ...string) {
	h.t.Helper()
	if got := h.audits(); !slices.Equal(got, want) {
		h.t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// User requests are audited along with their changes; daemon commands and rejected requests are
// not. Nodes with different changes are listed separately.
func TestAudit_Nodes(t *testing.T) {
	h := newHarness(t)
	reason := "disk"
	h.must(&UpdateNodes{Names: []string{"n3"}, State: "DRAIN", Reason: &reason}) // not audited
	h.doAudited("drain", &UpdateNodes{Names: []string{"n1", "n2", "n3"}, State: "DRAIN", Reason: &reason})
	if res := h.doAudited("unknown", &UpdateNodes{Names: []string{"n9"}, State: "DRAIN", Reason: &reason}); res.Code != NoSuchNode {
		t.Errorf("unknown node: %+v", res)
	}
	h.wantAudits("user@login drain: node n[1-2] State=UP>UP+DRAIN Reason=>disk node n3")
}

// A request that one of its nodes rejects changes nothing and is not audited.
func TestAudit_RejectedForOneNode(t *testing.T) {
	h := newHarness(t)
	h.doAudited("features", &UpdateNodes{Names: []string{"n1"}, Features: []string{"a"}, SetFeatures: true})
	res := h.doAudited("active", &UpdateNodes{Names: []string{"n1", "n2"}, Features: []string{"a"}, SetActive: true})
	if res.Code != FeatureUnavailable {
		t.Fatalf("got %+v", res)
	}
	h.doAudited("weights", &UpdateNodes{Names: []string{"n1"}, Features: []string{}, SetActive: true})
	res = h.doAudited("both", &UpdateNodes{Names: []string{"n1", "n2"}, Features: []string{"a"}, SetActive: true})
	if res.Code != FeatureUnavailable {
		t.Fatalf("got %+v", res)
	}
	h.wantAudits(
		"user@login features: node n1 AvailableFeatures=>a ActiveFeatures=>a",
		"user@login weights: node n1 ActiveFeatures=a>",
	)
}

func TestAudit_Jobs(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	array := h.submit(func(n *NewJob) {
		n.Tasks = taskset.Of(1, 2, 3, 4)
	})
	running := h.submit(nil)
	h.start(running, "n1")
	held := job.HeldByAdmin
	priority := uint32(7)
	h.doAudited("hold", &Update{Target: Target{Job: id}, Hold: &held})
	h.doAudited("priority", &Update{Target: Target{Job: array, Tasks: taskset.Of(2)}, Priority: &priority, ByOperator: true})
	request := *h.job(id).Request
	request.Name = "other"
	request.Timing.Limit = 90
	h.doAudited("name", &Update{Target: Target{Job: id}, Request: &request})
	h.doAudited("stop", &Suspend{Targets: []Target{{Job: running}}})
	h.doAudited("end", &Terminate{Targets: []Target{{Job: id}, {Job: running}, {Job: 99}}, FinalState: job.Cancelled})
	got := strings.Join(h.audits(), "\n")
	for _, want := range []string{
		fmt.Sprintf("hold: job %d Held=no>by administrator", id),
		fmt.Sprintf("priority: job %d_2 Priority=>7", array),
		fmt.Sprintf("name: job %d TimeLimit=", id), "JobName=", ">other",
		fmt.Sprintf("stop: job %d JobState=RUNNING>SUSPENDED", running),
		fmt.Sprintf("end: job %d JobState=PENDING>CANCELLED", id),
		fmt.Sprintf(" job %d JobState=SUSPENDED>COMPLETING Ending=>CANCELLED", running),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if n := len(h.audits()); n != 5 {
		t.Errorf("%d records, want 5", n)
	}
}

func TestAudit_OtherObjects(t *testing.T) {
	h := newHarness(t)
	h.doAudited("create", &SetReservation{Create: true, Value: partition.Reservation{Name: "r", Start: h.now, End: h.now + 60_000, Users: []string{"u"}}})
	h.doAudited("delete", &SetReservation{Delete: true, Value: partition.Reservation{Name: "r"}})
	p := *h.m.Snapshot().Partition("main")
	p.State = partition.PartitionDown
	h.doAudited("down", &SetPartition{Value: p})
	h.doAudited("user", &UpdateRegistry{BaseSerial: h.m.Snapshot().Registry().Serial, Changes: []accounting.Change{
		{User: &accounting.User{Name: "root", DefaultAccount: "root", Admin: accounting.Operator}}}})
	cluster := testCluster("n1", "n2", "n3")
	cluster.Source = "[policy]\n# a comment\norder = \"fifo\"\n"
	h.doAudited("apply", &Configure{Cluster: cluster, Force: true})
	h.doAudited("note", &AuditEvent{Parts: []accounting.AuditPart{{Kind: accounting.AuditController, Objects: "c2", Count: 1,
		Changes: []accounting.AuditChange{{Field: "Member", Before: "voter", After: "remove"}}}}})
	got := strings.Join(h.audits(), "\n")
	for _, want := range []string{
		"create: reservation r StartTime=>2023-11-14T", "Users=>u", "delete: reservation r", "Users=u>",
		"down: partition main State=UP>DOWN\n", "user: user root AdminLevel=Administrator>Operator\n",
		"apply: configuration cluster file Serial=1>2", `policy.order=>"fifo"`, "note: controller c2 Member=voter>remove",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

// A request is audited once, however often it is retried.
func TestAudit_RetryRecordedOnce(t *testing.T) {
	h := newHarness(t)
	weight := uint32(3)
	e := NewEnvelope(&UpdateNodes{Names: []string{"n1"}, Weight: &weight}, h.actor, RequestID{1})
	e.AuditText = "weight"
	e.FirstSent = h.now
	h.apply(e)
	if res := h.apply(e)[0]; !res.Duplicate {
		t.Fatalf("got %+v", res)
	}
	if got := h.audits(); len(got) != 1 {
		t.Errorf("got %q", got)
	}
}

// An audit record has a bounded size regardless of the change. It is covered by the state hash and
// survives a restore.
func TestAudit_BoundedSize(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	h := newHarness(t)
	var names []string
	for i := range 10_000 {
		names = append(names, fmt.Sprintf("x%05d", i))
	}
	h.must(&Configure{Cluster: testCluster(names...), Force: true})
	for i, name := range names[:200] { // 200 distinct changes
		reason := fmt.Sprint("reason ", i)
		h.must(&UpdateNodes{Names: []string{name}, Reason: &reason})
	}
	comment := strings.Repeat("ä", 5000)
	hash := h.m.Snapshot().Hash()
	h.doAudited(strings.Repeat("ü", 5000), &UpdateNodes{Names: names, State: "RESUME", Comment: &comment})
	if h.m.Snapshot().Hash() == hash {
		t.Error("the hash has not changed")
	}
	_, next := h.m.Snapshot().OutboxRange()
	for n, r := range h.m.Snapshot().Outbox(next - 1) {
		a := r.Audit
		if a == nil || len(a.Parts) != accounting.MaxAuditParts || len(a.Request) > accounting.MaxAuditRequestBytes {
			t.Fatalf("record %d: %+v", n, r)
		}
		count := uint32(0)
		for _, p := range a.Parts {
			count += p.Count
			for _, c := range p.Changes {
				if len(c.After) > 256 || !strings.HasPrefix(c.After, "ä") && c.Field == "Comment" {
					t.Errorf("%s: %d bytes", c.Field, len(c.After))
				}
			}
		}
		if count != 10_000 {
			t.Errorf("audit record covers %d nodes, want 10000", count)
		}
	}
	before := h.audits()
	var b bytes.Buffer
	if err := h.m.Snapshot().WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	m := New()
	if err := m.Restore(&b); err != nil {
		t.Fatal(err)
	}
	if m.Snapshot().Hash() != h.m.Snapshot().Hash() {
		t.Error("hash changed after restore")
	}
	h.m = m
	if after := h.audits(); !slices.Equal(before, after) {
		t.Error("audit records changed after restore")
	}
}

// Every stage of a token's life is audited, without its secret.
func TestAudit_Tokens(t *testing.T) {
	h := newHarness(t)
	token := &JoinToken{ID: 5, Hash: []byte("hash"), Role: "compute", Names: "n[1-2]", MaxUses: 2, Expires: h.now + 3_600_000}
	h.doAudited("make", &ChangeTrust{Create: token})
	h.doAudited("join", &ChangeTrust{Use: &TokenUse{ID: 5, Hash: []byte("hash"), Name: "n1"}})
	h.doAudited("wrong", &ChangeTrust{Use: &TokenUse{ID: 5, Hash: []byte("other"), Name: "n2"}})
	h.doAudited("drop", &ChangeTrust{Delete: 5})
	h.doAudited("revoke", &ChangeTrust{Revoke: &Revocation{Role: "compute", Name: "n1", Through: testStart}})
	expires := auditfields.FormatTime(token.Expires)
	h.wantAudits(
		"user@login make: token 5 Role=>compute Names=>n[1-2] Uses=>2 Used=>0 Expires=>"+expires,
		"user@login join: token 5 Used=0>1",
		"user@login drop: token 5 Role=compute> Names=n[1-2]> Uses=2> Used=1> Expires="+expires+">",
		"user@login revoke: certificate n1 Role=>compute RevokedThrough=>2023-11-14T22:13:20Z",
	)
}

func (h *harness) lastAudit() (last *accounting.Audit) {
	for _, r := range h.m.Snapshot().Outbox(0) {
		if r.Audit != nil {
			last = r.Audit
		}
	}
	return last
}

func TestAudit_BoundsRegistryChanges(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{})
	h.auditText = "sacctmgr"
	records := func(text string) []accounting.Change {
		return []accounting.Change{
			{QOS: &accounting.QOS{Name: "large", Description: text}},
			{Assoc: &accounting.Association{Account: "acct", User: "user", Partition: "main", Comment: text}},
		}
	}
	for i, change := range records(strings.Repeat("x", 20_000)) {
		h.must(h.registryUpdate(change))
		change.Delete = true
		h.must(h.registryUpdate(change))
		wantEqual(t, "deleted record", h.lastAudit().Parts[0].Deleted, &records("")[i])
	}
	var many []accounting.Change
	for i := range accounting.MaxAuditParts + 2 {
		many = append(many, accounting.Change{QOS: &accounting.QOS{Name: fmt.Sprint("q", i)}})
	}
	h.must(h.registryUpdate(many...))
	wantEqual(t, "omitted parts", h.lastAudit().Omitted, 2)
}
