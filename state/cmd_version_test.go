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

func TestUpgradeDrain_EndsWithTheOldShepherdAndKeepsOtherDrains(t *testing.T) {
	h := newHarness(t)
	names := []string{"n1", "n2", "n3"}
	register := func(v version.Cluster) {
		for _, name := range names {
			h.must(&NodeRegister{Name: name, BootID: "boot1", Journal: "j" + name, NewestVersion: v})
		}
	}
	register(1)
	h.must(&UpdateNodes{Names: []string{"n2"}, State: "DRAIN", Reason: new("before")})
	h.must(&UpdateNodes{Names: names, DrainOlderThan: 2})
	h.must(&UpdateNodes{Names: []string{"n3"}, State: "DRAIN", Reason: new("after")})
	for _, v := range []version.Cluster{1, 2} {
		register(v)
		for _, name := range names {
			if got, want := h.node(name).IsDisabled(), name != "n1" || v == 1; got != want {
				t.Errorf("at version %d, %s is drained: %t, want %t", v, name, got, want)
			}
		}
	}
}
