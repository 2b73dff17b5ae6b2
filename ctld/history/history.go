// Package history keeps what has ended on the disk of each controller: it brings records from
// the state's outbox into the ledger, sums them up, hands them to a file or a program of the
// site, and reads outbox and ledger as one.
package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"muster/accounting/ledger"
	"muster/api/pb"
	"muster/ctld/service"
	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

// Core is what the records need of the controller.
type Core interface {
	Snapshot() *state.Snapshot
	Changed(*state.Snapshot) <-chan struct{}
	Now() job.Time // state time
}

// Config is what a controller's ledger needs to know.
type Config struct {
	Name   string // of the controller
	Data   string // its directory
	Core   Core
	Others func() []string // names of the other controllers
	Client func(name string) (pb.ControllerClient, bool)
	Ended  func(job.State) // is told of each job whose end comes into the ledger
	Clock  clock.Clock
	Log    *slog.Logger
}

// Ledger puts finished jobs from the state's outbox into the ledger of
// this replica, and reads both as one.
type Ledger struct {
	cfg  Config
	file *ledger.Ledger
	// rollNow has one element when somebody waits for the sums.
	rollNow chan struct{}

	mu      sync.Mutex
	waiting map[chan struct{}]bool
}

var _ service.Ledger = (*Ledger)(nil)

const (
	// gatherTime is how long records are gathered for one transaction. Until then they
	// are safe in the state, and read from there.
	gatherTime = time.Second
	// writeMost bounds one transaction.
	writeMost = 20_000
)

// Open opens the ledger in the controller's directory, or makes it.
func Open(cfg Config) (*Ledger, error) {
	file, err := ledger.Open(filepath.Join(cfg.Data, "ledger"))
	if err != nil {
		return nil, err
	}
	return &Ledger{cfg: cfg, file: file, rollNow: make(chan struct{}, 1), waiting: map[chan struct{}]bool{}}, nil
}

// Close closes the ledger, after all that runs on it has ended.
func (l *Ledger) Close() error { return l.file.Close() }

// Run keeps the ledger until ctx ends. A disk that fails ends it with an error.
func (l *Ledger) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var tasks sync.WaitGroup
	for _, f := range []func(context.Context) error{l.write, l.sumUp, l.putAway, newLines(l).run} {
		tasks.Go(func() {
			if err := f(ctx); err != nil {
				cancel(err)
			}
		})
	}
	tasks.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// Last is the number of the last record on disk.
func (l *Ledger) Last() uint64 { return l.file.Last() }

// Encoded calls f for the records with some numbers as they are on disk, in parts.
func (l *Ledger) Encoded(ctx context.Context, from, through uint64, f func(first uint64, records [][]byte) error) error {
	return l.file.Encoded(ctx, from, through, f)
}

// Watch returns a channel that has an element when last has grown, and has one
// at once.
func (l *Ledger) Watch() chan struct{} {
	ch := make(chan struct{}, 1)
	ch <- struct{}{}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting[ch] = true
	return ch
}

// Unwatch ends a watch.
func (l *Ledger) Unwatch(ch chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, ch)
}

func wake(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

func (l *Ledger) tell() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for ch := range l.waiting {
		wake(ch)
	}
}

// write brings what has ended to disk until ctx ends. A disk that fails stops the controller: it must
// not take part in a majority that says that records are safe.
func (l *Ledger) write(ctx context.Context) error {
	for {
		snap := l.cfg.Core.Snapshot()
		l.file.Keep(snap.Kept())
		_, next := snap.OutboxRange()
		if next <= l.Last()+1 {
			select {
			case <-ctx.Done():
				return nil
			case <-l.cfg.Core.Changed(snap):
			}
			continue
		}
		if l.Missing(snap) > 0 {
			if err := l.refill(ctx, snap); err != nil {
				return err
			}
		} else if err := l.append(snap); err != nil {
			return err
		}
		l.tell()
		if next > l.Last()+writeMost && ctx.Err() == nil {
			continue // there is enough for another transaction, as while a history is imported
		}
		if !l.pause(ctx, gatherTime) {
			return nil
		}
	}
}

func (l *Ledger) pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-l.cfg.Clock.After(d):
		return true
	}
}

// append puts what the outbox has and the ledger lacks into one transaction.
func (l *Ledger) append(snap *state.Snapshot) error {
	last := l.Last()
	var list []ledger.Numbered
	for n, r := range snap.Outbox(last + 1) {
		list = append(list, ledger.Numbered{Number: n, Record: r})
		if len(list) == writeMost {
			break
		}
	}
	if len(list) == 0 {
		return nil
	}
	through := list[len(list)-1].Number
	if err := l.file.Append(through, list); err != nil {
		return fmt.Errorf("write finished jobs %d to %d: %w", list[0].Number, through, err)
	}
	for i := range list {
		if j := list[i].Job; j != nil && !j.Imported && j.Flags&job.Resizing == 0 {
			l.cfg.Ended(j.State)
		}
	}
	return nil
}

// record names one finished attempt.
type record struct {
	sluid   uint64
	attempt uint32
}

// Jobs implements service.Ledger: the ledger, then what is only in the outbox.
func (l *Ledger) Jobs(ctx context.Context, ids []job.ID, f func(*job.Job) bool) error {
	wanted := map[job.ID]bool{}
	for _, id := range ids {
		wanted[id] = true
	}
	return l.read(ctx, func(j *job.Job) bool { return wanted[j.ID] || wanted[j.Array.JobID] },
		func(give func(uint64, *job.Job) bool) error {
			return l.file.Jobs(ctx, 0, 0, ids, nil, func(j *job.Job) bool { return give(0, j) })
		},
		func(_ uint64, j *job.Job) bool { return f(j) })
}

// During implements service.Ledger, as Jobs does.
func (l *Ledger) During(ctx context.Context, from, to job.Time, users []string, f func(uint64, *job.Job) bool) error {
	return l.read(ctx, there(from, to), func(give func(uint64, *job.Job) bool) error { return l.file.During(ctx, from, to, users, give) }, f)
}

// On implements service.Ledger, as Jobs does.
func (l *Ledger) On(ctx context.Context, nodes []string, from, to job.Time, f func(uint64, *job.Job) bool) error {
	return l.read(ctx, there(from, to), func(give func(uint64, *job.Job) bool) error { return l.file.On(ctx, nodes, from, to, give) }, f)
}

// there tells whether a job was there in [from, to); 0: open.
func there(from, to job.Time) func(*job.Job) bool {
	return func(j *job.Job) bool { return j.Times.End >= from && (to == 0 || j.Times.Came() < to) }
}

// Numbered implements service.Ledger.
func (l *Ledger) Numbered(ctx context.Context, numbers []uint64, f func(uint64, *job.Job) bool) error {
	return l.file.Numbered(ctx, numbers, f)
}

// read gives what the ledger has, then what is only in the outbox and wanted. A ledger that
// lacks records says so, rather than leave jobs out of an answer.
func (l *Ledger) read(ctx context.Context, wanted func(*job.Job) bool, written func(func(uint64, *job.Job) bool) error, f func(uint64, *job.Job) bool) error {
	snap := l.cfg.Core.Snapshot()
	last := l.Last()
	if n := l.Missing(snap); n > 0 {
		return l.Behind(n)
	}
	var late []*job.Job
	isLate := map[record]bool{}
	fixes := snap.Corrections(last + 1)
	for _, j := range snap.OutboxJobs(last + 1) {
		if wanted(j) {
			late = append(late, j)
			isLate[record{j.SLUID, j.Attempt}] = true
		}
	}
	more := true
	err := written(func(n uint64, j *job.Job) bool {
		if !isLate[record{j.SLUID, j.Attempt}] { // else written meanwhile: it comes with the late ones
			more = f(n, fixes.Job(j))
		}
		return more
	})
	for _, j := range late {
		if err != nil || !more || ctx.Err() != nil {
			break
		}
		more = f(0, fixes.Job(j))
	}
	return errors.Join(err, ctx.Err())
}
