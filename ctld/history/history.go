// Package history maintains each controller's on-disk job history.
//
// Finished jobs and other records first enter the outbox of the replicated state. On every
// controller, a Ledger copies them to the local ledger, keeps the usage rollups current, fetches
// records it missed from its peers, writes the job completion file, and answers queries from
// ledger and outbox combined. On the leader, a Leader also trims the outbox, runs the job
// completion program and advances the retention cutoffs.
package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"muster/accounting"
	"muster/accounting/ledger"
	"muster/api/pb"
	"muster/ctld/flowcontrol"
	"muster/ctld/service"
	"muster/internal/clock"
	"muster/internal/diskspace"
	"muster/internal/retry"
	"muster/internal/setof"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// Core is the part of the controller that this package depends on.
type Core interface {
	Snapshot() *state.Snapshot
	Changed(*state.Snapshot) <-chan struct{}
	Now() job.Time // state time
}

// Config holds the dependencies of a Ledger.
type Config struct {
	Name     string // controller name
	Data     string // controller's data directory
	Core     Core
	Peers    func() []string // names of the other controllers
	Client   func(name string) (pb.ControllerClient, bool)
	OnRecord func(*accounting.Record) // called for each record copied from the outbox to the ledger
	OnDamage func(path string)        // called for each damaged file; must not block
	Clock    clock.Clock
	Log      *slog.Logger
}

// Ledger copies records from the state's outbox to this replica's on-disk ledger, and serves
// queries from both.
type Ledger struct {
	cfg  Config
	file *ledger.Ledger
	// rollNow is signaled when a query is waiting for the rollups.
	rollNow chan struct{}
	// repairNow is signaled when a file is damaged or its records are back, and writeNow when a
	// repair may have removed the newest records.
	repairNow, writeNow chan struct{}
	// lastDamage is the most recently damaged file, as the likely cause of missing records.
	lastDamage atomic.Pointer[ledger.DamageError]

	mu       sync.Mutex
	watchers map[chan struct{}]bool
}

var _ service.Ledger = (*Ledger)(nil)

const (
	// batchDelay is how long records accumulate before they are written in one transaction. Until
	// then they are safe in the state and are read from there.
	batchDelay = time.Second
	// maxWriteBatch and maxWriteBytes limit the records of one transaction, which are all in memory
	// until it commits. The tasks of an array share their options in the state, but not here.
	maxWriteBatch = 20_000
	maxWriteBytes = 32 << 20
)

// Names in the controller's data directory.
const (
	ledgerDir  = "ledger"
	cursorFile = "completions"
)

// Files returns the names of what this package keeps in the controller's data directory.
func Files() []string { return []string{ledgerDir, cursorFile} }

// Open opens or creates the ledger in the controller's data directory.
func Open(cfg Config) (*Ledger, error) {
	l := &Ledger{
		cfg:       cfg,
		rollNow:   make(chan struct{}, 1),
		repairNow: make(chan struct{}, 1),
		writeNow:  make(chan struct{}, 1),
		watchers:  map[chan struct{}]bool{},
	}
	var err error
	if l.file, err = ledger.OpenWithCallback(filepath.Join(cfg.Data, ledgerDir), l.onDamage); err != nil {
		return nil, err
	}
	l.file.OnPause = flowcontrol.GiveWay
	return l, nil
}

// Close closes the ledger. Run and all queries must have returned.
func (l *Ledger) Close() error { return l.file.Close() }

// Run maintains the ledger until ctx is done. It returns an error if the disk fails, but waits if it is full.
func (l *Ledger) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var tasks sync.WaitGroup
	for _, f := range []func(context.Context) error{l.writeLoop, l.rollupLoop, l.maintenanceLoop, l.scrubLoop, l.repairLoop, newCompletionWriter(l).run} {
		tasks.Go(func() {
			if err := l.retryWhileFull(ctx, f); err != nil {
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

// retryWhileFull runs a loop again whenever it fails for lack of space. The records stay in the outbox meanwhile, where
// queries find them.
func (l *Ledger) retryWhileFull(ctx context.Context, loop func(context.Context) error) error {
	backoff := retry.Backoff{Min: batchDelay, Max: 30 * time.Second}
	for {
		err := loop(ctx)
		if err == nil {
			return nil
		}
		space, spaceErr := diskspace.Of(l.cfg.Data) // bbolt drops the cause when it fails to grow a file
		if !diskspace.IsExhausted(err) && (spaceErr != nil || !space.IsFull()) {
			return err
		}
		l.cfg.Log.Error("disk is full; accounting records wait in the Raft log until space is freed", "dir", l.cfg.Data, "err", err)
		if !l.sleep(ctx, backoff.Next()) {
			return nil
		}
	}
}

// Last returns the number of the last record on disk.
func (l *Ledger) Last() uint64 { return l.file.Last() }

// ReadEncoded calls f with batches of the encoded records numbered from to through.
func (l *Ledger) ReadEncoded(ctx context.Context, from, through uint64, f func(first uint64, records [][]byte) error) error {
	return l.unavailable(l.file.ReadEncoded(ctx, from, through, f))
}

// Watch returns a channel that is signaled once immediately and then whenever Last grows.
func (l *Ledger) Watch() chan struct{} {
	ch := make(chan struct{}, 1)
	ch <- struct{}{}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watchers[ch] = true
	return ch
}

// Unwatch unregisters a channel returned by Watch.
func (l *Ledger) Unwatch(ch chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.watchers, ch)
}

func wake(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

func (l *Ledger) notifyWatchers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for ch := range l.watchers {
		wake(ch)
	}
}

// writeLoop copies outbox records to disk until ctx is done. A failed disk stops the controller,
// because it must not be part of a majority that declares records durable.
func (l *Ledger) writeLoop(ctx context.Context) error {
	for {
		snap := l.cfg.Core.Snapshot()
		l.file.SetRetention(snap.Retention())
		_, next := snap.OutboxRange()
		if next <= l.Last()+1 {
			select {
			case <-ctx.Done():
				return nil
			case <-l.cfg.Core.Changed(snap):
			case <-l.writeNow:
			}
			continue
		}
		err := l.catchUp(ctx, snap)
		if err == nil && ctx.Err() == nil {
			err = l.appendFromOutbox(snap)
		}
		// ErrGap means that a damaged segment was set aside in the meantime.
		awaitsRepair := errors.Is(err, ledger.ErrIncomplete) || errors.Is(err, ledger.ErrGap)
		if err != nil && !awaitsRepair {
			return err
		}
		if err == nil && l.file.Err() != nil && l.file.Missing() == 0 {
			wake(l.repairNow) // it is waiting for these records
		}
		l.notifyWatchers()
		if next > l.Last()+1 && err == nil && ctx.Err() == nil {
			continue // the records did not fit in one batch, as during an import
		}
		if !l.sleep(ctx, batchDelay) {
			return nil
		}
	}
}

func (l *Ledger) sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-l.cfg.Clock.After(d):
		return true
	}
}

// appendFromOutbox writes the next batch of outbox records to the ledger in one transaction.
func (l *Ledger) appendFromOutbox(snap *state.Snapshot) error {
	last := l.Last()
	var list []ledger.NumberedRecord
	var sizer wire.Sizer
	size := 0
	for n, r := range snap.Outbox(last + 1) {
		list = append(list, ledger.NumberedRecord{Number: n, Record: r})
		if r.Job != nil {
			size += r.Job.ApproxSize(&sizer)
		}
		if len(list) == maxWriteBatch || size >= maxWriteBytes {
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
		l.cfg.OnRecord(&list[i].Record)
	}
	return nil
}

// attemptKey identifies one finished attempt.
type attemptKey struct {
	sluid   uint64
	attempt uint32
}

// Jobs implements service.Ledger. It reads the ledger first and then the records that are only in
// the outbox.
func (l *Ledger) Jobs(ctx context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error {
	wanted := setof.List(lookup.IDs)
	return l.read(ctx, func(j *job.Job) bool { return wanted[j.ID] || wanted[j.Array.JobID] },
		func(yield func(uint64, *job.Job) bool) error {
			return l.file.Jobs(ctx, lookup, func(j *job.Job) bool { return yield(0, j) })
		},
		func(_ uint64, j *job.Job) bool { return f(j) })
}

// JobIDs implements service.Ledger, reading both ledger and outbox.
func (l *Ledger) JobIDs(ctx context.Context, sluids []uint64) ([]job.ID, error) {
	wanted := setof.List(sluids)
	var ids []job.ID
	err := l.read(ctx, func(j *job.Job) bool { return wanted[j.RecordSLUID()] },
		func(func(uint64, *job.Job) bool) (err error) {
			ids, err = l.file.JobIDs(ctx, sluids)
			return err
		},
		func(_ uint64, j *job.Job) bool {
			ids = append(ids, j.ID)
			return true
		})
	return ids, err
}

// Scan implements service.Ledger.
func (l *Ledger) Scan(ctx context.Context, snap *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	_, next := snap.OutboxRange()
	if n := l.Missing(snap); n > 0 {
		return l.CatchingUpError(n)
	}
	through := min(l.Last(), next-1)
	corrections := snap.Corrections(through + 1)
	if len(corrections) > 0 { // the file does not know them yet
		scan.Hints = scan.Hints.WithoutCorrectable()
	}
	if match := scan.Match; match != nil {
		scan.Match = func(j *job.Job) bool { return match(corrections.Apply(j)) }
	}
	var outbox []*job.Job
	for _, j := range snap.OutboxJobs(through + 1) {
		outbox = append(outbox, j)
	}
	onDisk := func(yield func(*job.Job) bool) error { return l.unavailable(l.file.Scan(ctx, scan, through, yield)) }
	return scan.Merge(outbox, onDisk, func(j *job.Job) bool { return f(corrections.Apply(j)) })
}

// JobsByNumber implements service.Ledger.
func (l *Ledger) JobsByNumber(ctx context.Context, numbers []uint64, f func(uint64, *job.Job) bool) error {
	return l.unavailable(l.file.JobsByNumber(ctx, numbers, f))
}

// JobsBackward implements service.Ledger. The first part of a scan includes the outbox.
func (l *Ledger) JobsBackward(ctx context.Context, scan service.HistoryScan, f func(uint64, *job.Job)) (service.HistoryPosition, error) {
	wanted := func(j *job.Job) bool {
		return scan.After.Number == 0 && j.Times.End >= scan.From && (scan.To == 0 || j.Times.End < scan.To)
	}
	var next ledger.Position
	readDisk := func(yield func(uint64, *job.Job) bool) (err error) {
		onDisk := ledger.BackwardScan{From: scan.From, To: scan.To, User: scan.User, After: ledger.Position(scan.After), Limit: scan.Limit,
			MoreTasks: scan.MoreTasks, Array: scan.Array}
		if scan.Hints != nil {
			onDisk.Hints = new(scan.Hints.WithoutCorrectable()) // the outbox may hold corrections
		}
		next, err = l.file.JobsBackward(ctx, onDisk, func(n uint64, j *job.Job) { yield(n, j) })
		return err
	}
	err := l.read(ctx, wanted, readDisk, func(n uint64, j *job.Job) bool {
		f(n, j)
		return true
	})
	return service.HistoryPosition(next), err
}

// RecentJobs calls f for a user's recent job records, the last to end first, until f returns false.
// f must not block. Records that are still in the outbox are omitted.
func (l *Ledger) RecentJobs(ctx context.Context, uid uint32, f func(*job.Job) bool) error {
	return l.unavailable(l.file.RecentJobs(ctx, uid, f))
}

// read passes f the jobs from readDisk, followed by the outbox jobs that match wanted. If the
// ledger is missing records it returns an error rather than an incomplete result.
func (l *Ledger) read(ctx context.Context, wanted func(*job.Job) bool, readDisk func(func(uint64, *job.Job) bool) error, f func(uint64, *job.Job) bool) error {
	snap := l.cfg.Core.Snapshot()
	last := l.Last()
	if n := l.Missing(snap); n > 0 {
		return l.CatchingUpError(n)
	}
	var outboxJobs []*job.Job
	inOutbox := map[attemptKey]bool{}
	corrections := snap.Corrections(last + 1)
	for _, j := range snap.OutboxJobs(last + 1) {
		if wanted(j) {
			outboxJobs = append(outboxJobs, j)
			inOutbox[attemptKey{j.RecordSLUID(), j.Attempt.Number}] = true
		}
	}
	more := true
	err := readDisk(func(n uint64, j *job.Job) bool {
		// A job written since the snapshot is in both places; report it once, from the outbox.
		if !inOutbox[attemptKey{j.RecordSLUID(), j.Attempt.Number}] {
			more = f(n, corrections.Apply(j))
		}
		return more
	})
	for _, j := range outboxJobs {
		if err != nil || !more || ctx.Err() != nil {
			break
		}
		more = f(0, corrections.Apply(j))
	}
	return errors.Join(l.unavailable(err), ctx.Err())
}
