package nodehealth

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/clock"
	"muster/internal/nss"
	"muster/noded/attempt/launch"
	"muster/noded/loop"
)

const (
	// checkInterval is the time between checks of the node's free space and readiness.
	checkInterval = time.Second
	// firstProbeWait is how long the first registration waits for the first probe.
	firstProbeWait = 5 * time.Second
	// startingTime is how long after its start a daemon that has never been ready expects to become so.
	startingTime = 5 * time.Minute
	// suspectUsers is the number of users whose launches must fail in a row before the node pauses although its
	// probe passes. One user's bad jobs never count as more than one.
	suspectUsers = 3
	// suspectTime is how long a failure counts toward that.
	suspectTime = time.Minute
	// ProbeInterval is the time between probes while the node cannot launch jobs, and thus the
	// shortest time that it stays out of service.
	ProbeInterval = 10 * time.Second
)

// Prober checks that the node can launch jobs. Except for Start, Run, Admit and Diagnose, its methods must be called on the
// event loop.
//
// A launch can fail because of the node or because of the job, and the error seldom tells which:
// ENOMEM, for example, may come from the job's own memory limit. After a failed launch, the node
// therefore launches a probe that contains nothing from a user. Only if that fails too is the
// fault the node's.
type Prober struct {
	Loop      *loop.Loop
	Problems  *Problems
	Readiness *Readiness
	Names     *nss.Resolver
	OnReady   func() // called on the event loop when the node has stopped waiting for Readiness
	// CheckSpace and Probe are those of launch.Preparer.
	CheckSpace func() error
	Probe      func(ctx context.Context, like *pb.Launch) error

	mu   sync.Mutex // serializes probes
	due  time.Time  // when to probe next; zero if no probe is needed
	like *pb.Launch // the launch that failed last; nil if there is none

	unready       atomic.Pointer[error] // the last result of Readiness.Check
	startingUntil time.Time             // zero once the node has been ready, or has waited for startingTime
	failedUsers   map[uint32]time.Time  // the owners of the launches that have failed since the last success
}

// Start runs the first checks and the first probe, so that the node registers with their results. It returns
// when they are recorded, or are known to be slow.
func (p *Prober) Start(ctx context.Context) {
	done := make(chan struct{})
	p.Loop.Call(ctx, func() { p.startingUntil = time.Now().Add(startingTime) })
	p.Loop.Go(func() {
		defer close(done)
		p.check(ctx)
		err := p.probe(ctx, nil)
		p.Loop.Call(ctx, func() {
			if p.due.IsZero() { // otherwise a fault has occurred meanwhile
				p.Problems.Record(Launch, nil)
			}
			if err != nil {
				p.RecordFault(nil, err)
			}
		})
	})
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(firstProbeWait):
		p.Loop.Call(ctx, func() {
			p.Problems.Record(Launch, errors.New("waiting for the first test launch"))
			p.RequestProbe(nil)
		})
	}
}

// SetPrograms sets the patterns of the node's prologs and epilogs, and checks them at once.
func (p *Prober) SetPrograms(patterns []string) {
	p.Readiness.programs.Store(&patterns)
	if len(patterns) > 0 {
		p.Loop.Go(func() { p.check(p.Loop.Context()) })
	}
}

// IsStarting reports whether the node has a problem that it expects to clear, because its daemon has just started.
func (p *Prober) IsStarting() bool { return !p.startingUntil.IsZero() && p.Problems.Has(Site) }

// Admit returns the current account of a job's owner, or a Rejection if the node is not ready or cannot look it
// up. wait is as for nss.Resolver.Account.
func (p *Prober) Admit(ctx context.Context, l *pb.Launch, wait time.Duration) (nss.Account, error) {
	uid := l.GetUid()
	if p.Readiness.checkPrograms() != nil { // the last check may be older than the configuration
		p.check(ctx)
	}
	if err := p.unready.Load(); err != nil && *err != nil {
		return nss.Account{}, Rejection((*err).Error())
	}
	account, err := p.Names.NamedAccount(ctx, uid, l.GetUser(), wait)
	if err == nil || ctx.Err() != nil {
		return account, ctx.Err()
	}
	// Not even an unknown user is the job's fault: the submitting host knew the user, and the directory may be down.
	rejection := Rejection(fmt.Sprintf("cannot look up the job's user: %v; check with getent passwd %d", err, uid))
	p.Loop.Post(ctx, func() { p.NoteLaunch(l, rejection) })
	return account, rejection
}

// NoteLaunch records the result of a launch. If launches keep failing for different users, the node pauses until its
// next probe. Only first attempts count, so that a bad job does not pause each node that it tries.
func (p *Prober) NoteLaunch(l *pb.Launch, err error) {
	if err == nil {
		p.failedUsers = nil
		return
	}
	if l.GetAttempt().GetAttempt() != 0 {
		return
	}
	if p.failedUsers == nil {
		p.failedUsers = map[uint32]time.Time{}
	}
	maps.DeleteFunc(p.failedUsers, func(_ uint32, at time.Time) bool { return time.Since(at) > suspectTime })
	p.failedUsers[l.Uid] = time.Now()
	if len(p.failedUsers) >= suspectUsers {
		p.failedUsers = nil
		p.RecordFault(nil, fmt.Errorf("paused after launches of %d users failed in a row; the last: %w", suspectUsers, err))
	}
}

// Diagnose returns the fault of the node that made the launch l fail, or nil if there is none. The node is then
// out of service until the fault is gone. cause is the error from preparing the attempt, if any.
func (p *Prober) Diagnose(ctx context.Context, l *pb.Launch, cause error) error {
	if err := p.check(ctx); err != nil {
		return err
	}
	err := p.probe(ctx, l)
	if err == nil && isResourceError(cause) { // a probe needs less than a job
		err = fmt.Errorf("cannot launch jobs: %w", cause)
	}
	if err != nil {
		p.Loop.Post(ctx, func() { p.RecordFault(l, err) })
	}
	return err
}

func (p *Prober) probe(ctx context.Context, like *pb.Launch) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	const limit = launch.ProbeTimeout + hangTimeout
	defer p.Loop.After(limit, func() { p.RecordFault(nil, fmt.Errorf("a test launch has not finished within %s", limit)) }).Stop()
	if panicked := p.Loop.Guard("launch probe", func() { err = p.Probe(ctx, like) }); panicked != nil {
		return fmt.Errorf("cannot launch jobs: %w", panicked)
	}
	return err
}

// isResourceError reports whether err means that the node has run out of space or descriptors, or
// that a disk has failed.
func isResourceError(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EROFS, unix.EIO, unix.EMFILE, unix.ENFILE}, errno)
}

// RecordFault takes the node out of service until a probe succeeds. l is the launch that has failed, or nil.
func (p *Prober) RecordFault(l *pb.Launch, err error) {
	if l != nil {
		p.like = l
	}
	p.Problems.Record(Launch, err)
	p.due = time.Now().Add(ProbeInterval)
}

// RequestProbe schedules a probe after a launch failure that needs no verdict, such as a step's.
func (p *Prober) RequestProbe(l *pb.Launch) {
	if p.due.IsZero() {
		p.due = time.Now()
		p.like = l
	}
}

// Run repeats the checks and starts the probes that are due, until ctx is canceled.
func (p *Prober) Run(ctx context.Context) {
	for {
		select {
		case <-clock.Tick(checkInterval):
		case <-ctx.Done():
			return
		}
		p.check(ctx)
		p.Loop.Post(ctx, func() { p.StartDueProbe(ctx, time.Now()) })
	}
}

// check records the node's free space and readiness, and returns the latter.
func (p *Prober) check(ctx context.Context) error {
	finished := p.noticeHang(Space, "the check of the free space in the data directory", hangTimeout)
	space := p.CheckSpace()
	finished()
	finished = p.noticeHang(Site, "the check of the mounts, the prologs and the name service", hangTimeout)
	unready := p.Readiness.Check()
	finished()
	p.unready.Store(&unready)
	p.Loop.Post(ctx, func() {
		p.Problems.Record(Space, space)
		p.recordReadiness(unready, time.Now())
	})
	return unready
}

func (p *Prober) recordReadiness(unready error, now time.Time) {
	wasWaiting := p.Problems.Has(Site)
	p.Problems.Record(Site, unready)
	switch {
	case unready == nil:
		p.startingUntil = time.Time{}
		if wasWaiting {
			p.OnReady()
		}
	case p.IsStarting() && now.After(p.startingUntil):
		p.startingUntil = time.Time{}
		p.Problems.OnChange()
	}
}

// StartDueProbe starts a probe in the background if one is due at now.
func (p *Prober) StartDueProbe(ctx context.Context, now time.Time) {
	if p.due.IsZero() || now.Before(p.due) {
		return
	}
	due := now.Add(launch.ProbeTimeout + ProbeInterval)
	p.due = due
	like := p.like
	p.Loop.Go(func() {
		err := p.probe(ctx, like)
		p.Loop.Post(ctx, func() {
			switch {
			case err != nil:
				p.RecordFault(nil, err)
			case p.due.Equal(due): // no fault has occurred meanwhile
				p.due = time.Time{}
				p.Problems.Record(Launch, nil)
			}
		})
	})
}
