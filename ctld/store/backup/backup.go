// Package backup streams a consistent backup from a running leader. Package
// restore reads it.
package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"muster/accounting/ledger"
	"muster/api"
	"muster/ctld/history"
	"muster/ctld/store"
	"muster/ctld/store/peers"
	"muster/job"
	"muster/state"
)

// chunkBytes is the maximum size of the parts that hold the serialized state.
const chunkBytes = 1 << 20

// Write sends everything needed to recreate the named cluster as of one Raft index:
// the configuration, the state, the ledger, and the scripts and environments kept at now. The
// backup includes every write acknowledged before the call. Write fails unless this
// controller is the leader and its ledger is complete.
func Write(ctx context.Context, cluster string, s *store.Store, records *history.Ledger, now job.Time, send func(*api.BackupPart) error) error {
	if err := s.Verify(ctx); err != nil {
		return &api.Error{Kind: api.ErrUnavailable, Text: err.Error()}
	}
	snap := s.Snapshot()
	if missing := records.Missing(snap); missing > 0 {
		return records.CatchingUpError(missing)
	}
	head := &api.BackupPart{Kind: api.BackupHead, Name: cluster, First: snap.Index(), Data: []byte(snap.Cluster().Source), Version: snap.Version()}
	if err := send(head); err != nil {
		return err
	}
	w := bufio.NewWriterSize(stateWriter{send}, chunkBytes)
	if err := snap.WriteSnapshot(w); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	kept := &keptBlobs{access: snap.Cluster().Access, now: now, limit: store.MaxKeptBlobs, lastUse: map[job.Hash]uint64{}}
	if err := writeLedger(ctx, records, snap, kept, send); err != nil {
		return err
	}
	if err := writeKeptBlobs(ctx, s, snap, kept.trim(), send); err != nil {
		return err
	}
	return writeBlobs(ctx, s, snap, send)
}

// writeLedger sends the ledger records that precede snap's outbox. Later records
// are part of the state. It adds the jobs of both to kept.
func writeLedger(ctx context.Context, records *history.Ledger, snap *state.Snapshot, kept *keptBlobs, send func(*api.BackupPart) error) error {
	outboxStart, _ := snap.OutboxRange()
	err := records.ReadEncoded(ctx, 1, outboxStart-1, func(first uint64, batch [][]byte) error {
		part := &api.BackupPart{Kind: api.BackupLedger, First: first}
		for i, data := range batch {
			number := first + uint64(i)
			record, err := ledger.Decode(data)
			if err != nil {
				return fmt.Errorf("history record %d: %w", number, err)
			}
			if record.Job != nil {
				kept.add(number, record.Job)
			}
			part.List = append(part.List, api.BackupRecord{Data: data})
		}
		return send(part)
	})
	for number, j := range snap.OutboxJobs(outboxStart) {
		kept.add(number, j)
	}
	return err
}

// writeKeptBlobs sends those of the blobs that a reachable controller still has, unless writeBlobs sends them. It
// reports how many more an unreachable controller may have.
func writeKeptBlobs(ctx context.Context, s *store.Store, snap *state.Snapshot, hashes []job.Hash, send func(*api.BackupPart) error) error {
	var omitted uint64
	for _, h := range hashes {
		if snap.BlobRefs(h) > 0 {
			continue
		}
		data, err := s.Blob(ctx, h)
		if errors.Is(err, fs.ErrNotExist) && ctx.Err() == nil {
			if errors.Is(err, peers.ErrUnreachable) {
				omitted++
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("read script or environment of a finished job: %w", err)
		}
		if err := send(&api.BackupPart{Kind: api.BackupBlob, Data: data}); err != nil {
			return err
		}
	}
	if omitted > 0 {
		return send(&api.BackupPart{Kind: api.BackupOmitted, First: omitted})
	}
	return nil
}

// writeBlobs sends each distinct script and environment that snap's jobs and services refer to.
func writeBlobs(ctx context.Context, s *store.Store, snap *state.Snapshot, send func(*api.BackupPart) error) error {
	sent := map[job.Hash]bool{{}: true} // the zero hash means no blob
	for q := range snap.BlobUsers() {
		for _, h := range []job.Hash{q.Batch.Script, q.Batch.Environment} {
			if sent[h] {
				continue
			}
			sent[h] = true
			data, err := s.Blob(ctx, h)
			if err != nil {
				return fmt.Errorf("read script or environment of job or service %q: %w", q.Name, err)
			}
			if err := send(&api.BackupPart{Kind: api.BackupBlob, Data: data}); err != nil {
				return err
			}
		}
	}
	return nil
}

// stateWriter sends the serialized state as backup parts.
type stateWriter struct {
	send func(*api.BackupPart) error
}

// Write implements io.Writer.
func (w stateWriter) Write(b []byte) (int, error) {
	for data := range slices.Chunk(b, chunkBytes) {
		if err := w.send(&api.BackupPart{Kind: api.BackupState, Data: data}); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}
