package state

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"muster/job"
)

func namedSubmit(name string) Envelope {
	return NewEnvelope(&Submit{Jobs: []NewJob{{Request: job.Request{Name: name}}}}, Actor{}, RequestID{})
}

func TestSkipped_LaterJobsKeepTheirIDs(t *testing.T) {
	skipped := namedSubmit("poison")
	skipped.Skip()
	m := New()
	results, err := m.Apply(1, &Entry{Commands: []Envelope{skipped, namedSubmit("same entry")}})
	if err != nil || results[0].Code != Invalid || results[1].Jobs[0] != 2 {
		t.Errorf("got %+v, %v; want an error and then job 2", results, err)
	}
	results, err = m.Apply(2, &Entry{MinJobID: 10, Commands: []Envelope{namedSubmit("later entry")}})
	if err != nil || results[0].Jobs[0] != 10 {
		t.Errorf("got %+v, %v; want job 10", results, err)
	}
}

func TestSkipped_RecordNumbersAreNotReused(t *testing.T) {
	m := New()
	if _, err := m.Apply(1, &Entry{Commands: []Envelope{NewEnvelope(&AckOutbox{Through: 5}, Actor{}, RequestID{})}}); err != nil {
		t.Fatal(err)
	}
	if first, next := m.Snapshot().OutboxRange(); first != 6 || next != 6 {
		t.Errorf("outbox range is %d to %d, want 6 to 6", first, next)
	}
}

// The snapshot spans several steps of the pipeline, so that rows are discarded in between.
func TestVerifySnapshot(t *testing.T) {
	e := &Entry{}
	for i := range 3 * maxQueuedSections * sectionSize / 4000 {
		e.Commands = append(e.Commands, namedSubmit(fmt.Sprintf("%04000d", i)))
	}
	m := New()
	var file bytes.Buffer
	_, err := m.Apply(1, e)
	if err := errors.Join(err, m.Snapshot().WriteSnapshot(&file)); err != nil {
		t.Fatal(err)
	}
	b := file.Bytes()
	if err := VerifySnapshot(bytes.NewReader(b)); err != nil {
		t.Error(err)
	}
	b[len(b)/2] ^= 1
	if err := VerifySnapshot(bytes.NewReader(b)); !errors.Is(err, ErrCorruptSnapshot) {
		t.Errorf("changed byte: got %v, want ErrCorruptSnapshot", err)
	}
}

func TestSkipped_UsesUpTheIDsOfItsJobs(t *testing.T) {
	h := newHarness(t)
	h.mustFail(Invalid, &Skipped{Original: KindSubmit, Jobs: 2})
	if id := h.submit(nil); id != 3 {
		t.Errorf("the next job is %d, want 3", id)
	}
}
