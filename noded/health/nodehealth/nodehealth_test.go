package nodehealth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/panics"
	"muster/noded/loop"
	"muster/test/framework/poll"
)

func TestProblems_ReportsOnlyChanges(t *testing.T) {
	changes := 0
	p := &Problems{OnChange: func() { changes++ }, Log: slog.New(slog.DiscardHandler)}
	for i, c := range []struct {
		component Component
		err       error
		summary   string
		changes   int
	}{
		{Space, nil, "", 0},
		{Space, errors.New("full"), "full", 1},
		{Space, errors.New("still full"), "full", 1},
		{Launch, errors.New("a\nb"), "a; b; full", 2},
		{Space, nil, "a; b", 3},
	} {
		p.Record(c.component, c.err)
		if p.Summary() != c.summary || changes != c.changes {
			t.Errorf("step %d: %q after %d changes, want %q after %d", i, p.Summary(), changes, c.summary, c.changes)
		}
	}
}

func newProber(t *testing.T, probe func() error) *Prober {
	log := slog.New(slog.DiscardHandler)
	p := &Prober{
		Loop:       loop.New(panics.NewGuard(log)),
		Problems:   &Problems{OnChange: func() {}, Log: log},
		Readiness:  &Readiness{Root: t.TempDir()},
		CheckSpace: func() error { return nil },
		Probe:      func(context.Context, *pb.Launch) error { return probe() },
	}
	go p.Loop.Run()
	t.Cleanup(p.Loop.Stop)
	return p
}

func TestDiagnose(t *testing.T) {
	passes := func() error { return nil }
	for name, c := range map[string]struct {
		probe   func() error
		cause   error
		isFault bool
	}{
		"the job's fault":      {passes, unix.ENOMEM, false},
		"the job needed space": {passes, fmt.Errorf("write script: %w", unix.ENOSPC), true},
		"the probe fails":      {func() error { return unix.ENOMEM }, nil, true},
		"the probe panics":     {func() error { panic("planted") }, nil, true},
	} {
		if err := newProber(t, c.probe).Diagnose(t.Context(), nil, c.cause); (err != nil) != c.isFault {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestProber_ClearsFaultOnceProbeIsDue(t *testing.T) {
	p := newProber(t, func() error { return nil })
	p.Loop.Call(t.Context(), func() {
		p.RecordFault(nil, errors.New("broken"))
		due := p.due
		p.StartDueProbe(t.Context(), due.Add(-time.Second))
		if p.due != due || !p.Problems.Has(Launch) {
			t.Error("the node was probed early, or is in service")
		}
		p.StartDueProbe(t.Context(), due)
	})
	poll.Until(t, "the node's return", func() (isHealthy bool) {
		p.Loop.Call(t.Context(), func() { isHealthy = !p.Problems.Has(Launch) })
		return isHealthy
	})
}

func TestProber_PausesOnlyForFailuresOfSeveralUsers(t *testing.T) {
	p := newProber(t, func() error { return nil })
	failed := errors.New("failed")
	p.Loop.Call(t.Context(), func() {
		for range 100 {
			p.NoteLaunch(&pb.Launch{Uid: 1}, failed)
		}
		p.NoteLaunch(&pb.Launch{Uid: 2}, failed)
		p.NoteLaunch(&pb.Launch{Uid: 3}, nil)
		p.NoteLaunch(&pb.Launch{Uid: 4}, failed)
		p.NoteLaunch(&pb.Launch{Uid: 5}, failed)
		p.NoteLaunch(&pb.Launch{Uid: 7, Attempt: &pb.Attempt{Attempt: 1}}, failed)
		if p.Problems.Has(Launch) {
			t.Errorf("the node has paused: %s", p.Problems.Summary())
		}
		if p.NoteLaunch(&pb.Launch{Uid: 6}, failed); !p.Problems.Has(Launch) {
			t.Error("the node has not paused")
		}
	})
}

func TestProber_StopsExpectingToBecomeReady(t *testing.T) {
	p := newProber(t, func() error { return nil })
	p.Start(t.Context())
	p.Loop.Call(t.Context(), func() {
		if p.recordReadiness(errors.New("unmounted"), time.Now()); p.IsStarting() {
			t.Error("a node that has been ready counts as starting")
		}
		p.startingUntil = time.Now().Add(startingTime)
		if p.recordReadiness(errors.New("unmounted"), time.Now()); !p.IsStarting() {
			t.Error("the node has given up at once")
		}
		if p.recordReadiness(errors.New("unmounted"), time.Now().Add(2*startingTime)); p.IsStarting() {
			t.Error("the node never gives up")
		}
	})
}
