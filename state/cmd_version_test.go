package state

import (
	"bytes"
	"errors"
	"testing"

	"muster/internal/version"
	"muster/internal/wire"
)

func TestRestore_RefusesNewerClusterVersion(t *testing.T) {
	snap := *newHarness(t).m.Snapshot()
	snap.counters.Version = version.Newest + 1
	err := New().Restore(bytes.NewReader(encodeSnapshot(t, &snap)))
	if _, ok := errors.AsType[*version.UnsupportedError](err); !ok || !errors.Is(err, ErrUnsupported) {
		t.Errorf("got %v, want a refusal of the version", err)
	}
}

func TestApply_RefusesUnknownField(t *testing.T) {
	e := NewEnvelope(&AckOutbox{Through: 1}, Actor{}, RequestID{})
	e.Body = append(e.Body, 15<<3, 1)
	_, err := New().Apply(1, &Entry{Commands: []Envelope{e}})
	if _, ok := errors.AsType[*wire.UnknownFieldError](err); !ok {
		t.Errorf("got %v, want an error about the field", err)
	}
}

func TestRaiseVersion_NeverLowersIt(t *testing.T) {
	h := newHarness(t)
	h.must(&RaiseVersion{To: version.Newest - 1})
	if got := h.m.Snapshot().Version(); got != version.Newest {
		t.Errorf("the version is %d, want %d", got, version.Newest)
	}
}
