package nodehealth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/launch"
	"muster/noded/loop"
)

const (
	// spaceCheckInterval is the time between checks of the node's free space.
	spaceCheckInterval = time.Second
	// ProbeInterval is the time between probes while the node cannot launch jobs, and thus the
	// shortest time that it stays out of service.
	ProbeInterval = 10 * time.Second
)

// Prober checks that the node can launch jobs. Except for Run and Diagnose, its methods must be called on the
// event loop.
//
// A launch can fail because of the node or because of the job, and the error seldom tells which:
// ENOMEM, for example, may come from the job's own memory limit. After a failed launch, the node
// therefore launches a probe that contains nothing from a user. Only if that fails too is the
// fault the node's.
type Prober struct {
	Loop     *loop.Loop
	Problems *Problems
	// CheckSpace and Probe are those of launch.Preparer.
	CheckSpace func() error
	Probe      func(ctx context.Context, like *pb.Launch) error

	mu   sync.Mutex // serializes probes
	due  time.Time  // when to probe next; zero if no probe is needed
	like *pb.Launch // the launch that failed last; nil if there is none
}

// Diagnose returns the fault of the node that made the launch l fail, or nil if there is none. cause is the
// error from preparing the attempt, if any.
func (p *Prober) Diagnose(ctx context.Context, l *pb.Launch, cause error) error {
	err := p.probe(ctx, l)
	if err == nil && isResourceError(cause) { // a probe needs less than a job
		return fmt.Errorf("cannot launch jobs: %w", cause)
	}
	return err
}

func (p *Prober) probe(ctx context.Context, like *pb.Launch) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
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

// Run checks the node's free space and starts the probes that are due, until ctx is canceled.
func (p *Prober) Run(ctx context.Context) {
	tick := time.NewTicker(spaceCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		err := p.CheckSpace()
		p.Loop.Post(ctx, func() {
			p.Problems.Record(Space, err)
			p.StartDueProbe(ctx, time.Now())
		})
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
