package state

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
)

func (h *harness) setDestination(uid uint32, user string) *Destination {
	h.t.Helper()
	origin := job.Origin{{Role: job.RoleUser, Name: user, Issued: h.now}}
	h.must(&ChangeDestination{UID: uid, User: user, Set: &Destination{Origin: origin, Medium: job.BySlack, Address: "https://example.org/x", LongSeconds: 600}})
	return h.m.Snapshot().Destination(uid, user)
}

// endings returns the numbers of the endings, and their descriptions.
func (h *harness) endings() (numbers []uint64, text string) {
	var list []string
	for n, e := range h.m.Snapshot().NewEndings(nil) {
		numbers = append(numbers, n)
		list = append(list, fmt.Sprint(e.Job, " ", e.State))
	}
	return numbers, strings.Join(list, ", ")
}

func (h *harness) runToExit(code uint32, edit func(*NewJob)) job.ID {
	h.t.Helper()
	id := h.submit(edit)
	h.start(id, "n1")
	h.exit(id, code)
	return id
}

func TestEndings_AreRecordedOncePerSubmissionOfAUserWithADestination(t *testing.T) {
	h := newHarness(t)
	h.runToExit(1, nil)
	h.setDestination(1000, "user")
	completed, failed := h.runToExit(0, nil), h.runToExit(1, nil)
	h.runToExit(1, func(n *NewJob) { n.Owner.User = "heir of the UID" })
	own := h.submit(nil)
	h.apply(NewEnvelope(&Terminate{Targets: []Target{{Job: own}}, FinalState: job.Cancelled}, Actor{UID: 1000}, RequestID{}))
	others := h.submit(nil)
	h.apply(NewEnvelope(&Terminate{Targets: []Target{{Job: others}}, FinalState: job.Cancelled}, Actor{UID: 0}, RequestID{}))
	array := h.submitArray(nil, 1, 2)
	h.exit(h.startTask(array, 1, "n1"), 1)
	h.exit(h.startTask(array, 2, "n1"), 0)
	hash := h.m.Snapshot().Hash()
	h.restart()
	wantEqual(t, "hash", h.m.Snapshot().Hash(), hash)
	_, got := h.endings()
	wantEqual(t, "endings", got, fmt.Sprintf("%d COMPLETED, %d FAILED, %d CANCELLED, %d FAILED", completed, failed, others, array))
}

func TestQueueDigest_QueuesOnceAndSpacesABurst(t *testing.T) {
	h := newHarness(t)
	h.setDestination(1000, "user")
	running := h.submit(nil)
	for range digestBurst {
		wantEqual(t, "may be sent", h.m.Snapshot().Destination(1000, "user").NextDigest() <= h.now, true)
		ended := h.runToExit(1, nil)
		numbers, _ := h.endings()
		digest := &QueueDigest{Endings: numbers, Warned: []job.ID{ended, running}, Mail: &job.MailEvent{UID: 1000, Owner: "user", Notice: &job.MailNotice{Subject: "s"}}}
		h.must(digest)
		h.mustFail(Stale, digest)
	}
	h.mustFail(Invalid, &QueueDigest{Mail: &job.MailEvent{}})
	d := h.m.Snapshot().Destination(1000, "user")
	wantEqual(t, "mails", len(h.mails()), digestBurst)
	wantEqual(t, "warned", d.Warned, []job.ID{running})
	wantEqual(t, "must wait", d.NextDigest() > h.now, true)
	wantEqual(t, "after a new address", h.setDestination(1000, "user").NextDigest(), d.NextDigest())
}

func TestRecordDelivery_KeepsTheLastFailureOfTheCurrentDestination(t *testing.T) {
	h := newHarness(t)
	test := &ChangeDestination{UID: 1000, User: "user", Test: true}
	h.mustFail(Invalid, test)
	h.mustFail(Invalid, &ChangeDestination{UID: 1000, User: "user", Set: &Destination{}})
	old := h.setDestination(1000, "user")
	h.must(test)
	h.mustFail(InUse, test)
	number := h.m.Snapshot().counters.Mail
	h.must(&RecordDelivery{Number: number, SetAt: old.SetAt, Failure: "refused", IsKept: true})
	wantEqual(t, "failure", h.m.Snapshot().Destination(1000, "user").Failure, "refused")

	h.now += 1000
	current := h.setDestination(1000, "user")
	h.must(&RecordDelivery{Number: number, SetAt: old.SetAt, Failure: "gone"})
	wantEqual(t, "failure of the new destination", h.m.Snapshot().Destination(1000, "user").Failure, "")
	h.must(&RecordDelivery{Number: number, SetAt: current.SetAt})
	wantEqual(t, "sent", h.m.Snapshot().Destination(1000, "user").SentAt, h.m.Snapshot().Now())
	h.mustFail(Stale, &RecordDelivery{Number: number})

	h.must(&ChangeDestination{UID: 1000, User: "user"})
	wantEqual(t, "deleted", h.m.Snapshot().StoredDestination(1000, "user") == nil, true)
}

func TestDestination_BelongsToOneAccountAndEndsWithItsCredential(t *testing.T) {
	h := newHarness(t)
	h.setDestination(1000, "user")
	wantEqual(t, "the next user of the UID has none", h.m.Snapshot().Destination(1000, "other") == nil, true)
	h.setDestination(1001, "user")
	wantEqual(t, "the next user of the name", h.m.Snapshot().destinationByName("user").UID, uint32(1001))
	h.must(&ChangeTrust{Rename: &Rename{From: "user", To: "renamed"}})
	wantEqual(t, "after a rename", h.m.Snapshot().destinationByName("renamed").UID, uint32(1001))
	h.must(&ChangeTrust{Revoke: &Revocation{Role: job.RoleUser, Name: "user", Through: h.now}})
	wantEqual(t, "revoked", h.m.Snapshot().Destination(1001, "renamed") == nil, true)
}

func TestNotices_GoToTheDestinationInsteadOfMail(t *testing.T) {
	h := newIdleHarness(t)
	h.setDestination(1000, "user")
	id := h.submit(nil)
	h.startOnGPU(id, "n1")
	h.reportIdle(1, id)
	queued, _ := h.m.Snapshot().QueuedFor(h.m.Snapshot().Destination(1000, "user"))
	wantEqual(t, "for the destination", queued, uint32(1))
	wantEqual(t, "mails", len(h.mails()), 1)
}
