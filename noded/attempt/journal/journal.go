// Package journal persists the state that noded needs after a restart. A Journal durably stores
// job reports until the leader has acknowledged them, and Launches records which jobs were
// launched during the current boot.
package journal

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/internal/clock"
	"muster/internal/retry"
)

// Journal stores the node's reports on disk until the leader has acknowledged them. Reports are
// written in batches with one sync each.
//
// Launch records are kept separately (see Launches), because they need to survive only a restart
// of noded, not a machine crash.
type Journal struct {
	log  *logFile
	ID   string // random; it differs in a copy of the directory, and may change with a reboot
	next uint64 // next sequence number

	// OnError is called repeatedly with the error while reports cannot be written, and with nil
	// once they can again. It runs on the goroutine of Run.
	OnError func(error)

	mu      sync.Mutex
	pending []pendingOp // at most a few per attempt on the node
	wake    chan struct{}
	flush   chan struct{}
}

// pendingOp is a report to write or, if report is nil, the sequence number of one to delete.
type pendingOp struct {
	report *pb.Report
	done   func() // called once the report is on disk
	acked  uint64
}

// Open opens or creates the journal in a data directory. It stays locked until Run returns or
// Close is called.
func Open(dir string) (*Journal, error) {
	name := filepath.Join(dir, "journal")
	id := make([]byte, 8)
	if _, err := rand.Read(id); err != nil {
		return nil, fmt.Errorf("journal %s: %w", name, err)
	}
	log, err := openLog(name, hex.EncodeToString(id))
	if err != nil {
		return nil, err
	}
	// A copy in a container has the boot ID of the original. Only its place on the disk tells it apart.
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		log.close()
		return nil, fmt.Errorf("journal %s: %w", name, err)
	}
	sum := sha256.Sum256(fmt.Append(nil, log.id, st.Dev, st.Ino))
	return &Journal{log: log, ID: hex.EncodeToString(sum[:8]), next: log.next, wake: make(chan struct{}, 1), flush: make(chan struct{}, 1), OnError: func(error) {}}, nil
}

// Close closes a journal on which Run was never called.
func (j *Journal) Close() { j.log.close() }

// Unacked returns the unacknowledged reports in sequence order. Call it before the first Put.
func (j *Journal) Unacked() ([]*pb.Report, error) {
	var out []*pb.Report
	for _, number := range j.log.liveNumbers() {
		r := new(pb.Report)
		if err := proto.Unmarshal(j.log.live[number], r); err != nil {
			return nil, fmt.Errorf("journal %s: report %d: %w", j.log.name, number, err)
		}
		out = append(out, r)
	}
	return out, nil
}

// AssignNumber gives a report the next sequence number. It must be called only from the node's
// event loop.
func (j *Journal) AssignNumber(r *pb.Report) {
	r.Number = j.next
	j.next++
}

// Put queues a report without blocking. done is called on the goroutine of Run once the report is
// on disk, or never if noded stops first.
func (j *Journal) Put(r *pb.Report, done func()) {
	j.add(pendingOp{report: r, done: done})
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// FlushSoon hints that no more reports are expected for now, so queued ones need not wait for a
// larger batch.
func (j *Journal) FlushSoon() {
	select {
	case j.flush <- struct{}{}:
	default:
	}
}

// Delete removes an acknowledged report as part of a later write.
func (j *Journal) Delete(number uint64) { j.add(pendingOp{acked: number}) }

func (j *Journal) add(w pendingOp) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.pending = append(j.pending, w)
}

// deleteFlushInterval is the longest that deletions wait for a report write to be batched with.
const deleteFlushInterval = time.Second

// A report that arrives within busyThreshold of the last write waits batchDelay for others to join
// it. An isolated report is written at once.
const (
	busyThreshold = 20 * time.Millisecond
	batchDelay    = 8 * time.Millisecond
)

// Run writes queued reports until ctx is canceled. It then makes one last attempt to write what is
// queued, and closes the journal.
func (j *Journal) Run(ctx context.Context) {
	defer j.log.close()
	var last time.Time // end of the last write
	for {
		select {
		case <-j.wake:
			if time.Since(last) < busyThreshold {
				select {
				case <-time.After(batchDelay):
				case <-j.flush:
				}
			}
		case <-clock.Tick(deleteFlushInterval):
		case <-ctx.Done():
			j.commit(ctx, j.takePending())
			return
		}
		j.commit(ctx, j.takePending())
		last = time.Now()
	}
}

// takePending removes and returns all queued operations.
func (j *Journal) takePending() []pendingOp {
	j.mu.Lock()
	defer j.mu.Unlock()
	select {
	case <-j.flush: // the hint applied to this batch
	default:
	}
	w := j.pending
	j.pending = nil
	return w
}

// Backoff for failed writes. After failuresBeforeError failures, OnError is called so that the
// node stops accepting jobs.
const (
	minRetryBackoff     = 20 * time.Millisecond
	maxRetryBackoff     = 5 * time.Second
	failuresBeforeError = 5
)

// commit writes a batch, retrying until ctx is canceled: a full or unresponsive disk may recover,
// and job results must not be lost.
func (j *Journal) commit(ctx context.Context, batch []pendingOp) {
	if len(batch) == 0 {
		return
	}
	var entries []entry
	for _, w := range batch {
		e := entry{number: w.acked}
		if w.report != nil {
			e = entry{number: w.report.Number, report: marshalReport(w.report)}
		}
		entries = append(entries, e)
	}
	failures := 0
	for backoff := (retry.Backoff{Min: minRetryBackoff, Max: maxRetryBackoff}); ; {
		err := j.log.append(entries)
		if err == nil {
			break
		}
		failures++
		if failures >= failuresBeforeError {
			j.OnError(err)
		}
		if !backoff.Wait(ctx) {
			return
		}
	}
	if failures >= failuresBeforeError {
		j.OnError(nil)
	}
	for _, w := range batch {
		if w.done != nil {
			w.done()
		}
	}
}

// marshalReport encodes a report. The result is never empty, which would mean a deletion.
func marshalReport(r *pb.Report) []byte {
	b, err := proto.Marshal(r)
	if err != nil {
		panic(fmt.Sprintf("encode report of job %d: %v", r.GetAttempt().GetJob(), err))
	}
	return b
}
