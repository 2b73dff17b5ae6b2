package history

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"muster/accounting/ledger"
	"muster/api"
	"muster/api/pb"
	"muster/internal/retry"
	"muster/state"
)

const (
	// minFetchBackoff and maxFetchBackoff bound the delay between attempts to fetch missing
	// records.
	minFetchBackoff = 100 * time.Millisecond
	maxFetchBackoff = 10 * time.Second
	// fetchIdleTimeout is how long a peer may take to send the next chunk.
	fetchIdleTimeout = 10 * time.Second
)

// Missing returns the number of records that have left the outbox but are not in this ledger,
// because the controller was down for a long time or lost or damaged a file.
func (l *Ledger) Missing(snap *state.Snapshot) uint64 {
	return l.file.Missing() + l.missingAfterLast(snap)
}

// missingAfterLast returns the number of records between the ledger and the outbox.
func (l *Ledger) missingAfterLast(snap *state.Snapshot) uint64 {
	first, _ := snap.OutboxRange()
	if last := l.Last(); first > last+1 {
		return first - 1 - last
	}
	return 0
}

// CatchingUpError returns the error for queries that arrive while records are missing. Agents
// respond to it by trying the next controller.
func (l *Ledger) CatchingUpError(missing uint64) error {
	e := api.Errorf(api.ErrUnavailable, "the ledger of controller %s is catching up: %d finished jobs are missing", l.cfg.Name, missing)
	if damage := l.lastDamage.Load(); damage != nil {
		e.Text += "; " + damage.Error()
	}
	e.Hint = l.remedy()
	return e
}

// catchUp restores the records between the ledger and the outbox, if any, retrying until it has
// them or ctx is done. It returns only errors of the local ledger.
func (l *Ledger) catchUp(ctx context.Context, snap *state.Snapshot) error {
	if l.missingAfterLast(snap) == 0 {
		return nil
	}
	first, _ := snap.OutboxRange()
	l.cfg.Log.Warn("ledger is missing records; fetching them from other controllers", "from", l.Last()+1, "through", first-1)
	restorer := &restorer{ledger: l}
	backoff := retry.Backoff{Min: minFetchBackoff, Max: maxFetchBackoff}
	for {
		// The outbox moves on while the log is replayed, and an accepted loss must cover it all.
		first, _ = l.cfg.Core.Snapshot().OutboxRange()
		before := l.Last()
		err := restorer.restore(ctx, l.file, first-1)
		switch {
		case err != nil:
			return err
		case l.Last() >= first-1:
			l.cfg.Log.Info("ledger has caught up", "through", l.Last())
			return nil
		case l.Last() > before:
			backoff.Reset()
		}
		if !l.sleep(ctx, backoff.Next()) {
			return nil
		}
	}
}

// fetchThrough tries each peer once, in random order, until dst reaches record number
// through. It returns peer errors and local disk errors separately.
func (l *Ledger) fetchThrough(ctx context.Context, dst *ledger.Ledger, through uint64) (peerErr, diskErr error) {
	failures := []error{errors.New("no other controller has all missing records")}
	names := l.cfg.Peers()
	for _, i := range rand.Perm(len(names)) {
		client, ok := l.cfg.Client(names[i])
		if !ok {
			continue // no longer a member
		}
		err, diskErr := l.fetch(ctx, client, dst, through)
		if diskErr != nil || dst.Last() >= through {
			return nil, diskErr
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("controller %s: %w", names[i], err))
		}
	}
	return errors.Join(failures...), nil
}

// fetch appends the missing records that one peer has.
func (l *Ledger) fetch(ctx context.Context, client pb.ControllerClient, dst *ledger.Ledger, through uint64) (peerErr, diskErr error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(fetchIdleTimeout, cancel)
	defer idle.Stop()
	stream, err := client.Ledger(ctx, &pb.LedgerRequest{First: dst.Last() + 1, Last: through})
	if err != nil {
		return err, nil
	}
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil, nil
		}
		if err != nil {
			return err, nil
		}
		idle.Stop()
		list, err := decodeChunk(m)
		if err != nil {
			return err, nil
		}
		err = dst.Append(m.First+uint64(len(list))-1, list)
		if errors.Is(err, ledger.ErrGap) {
			return err, nil
		}
		if err != nil {
			return nil, fmt.Errorf("write records fetched from another controller: %w", err)
		}
		l.notifyWatchers()
		idle.Reset(fetchIdleTimeout)
	}
}

// decodeChunk decodes and numbers the records of a chunk.
func decodeChunk(m *pb.LedgerChunk) ([]ledger.NumberedRecord, error) {
	if len(m.Records) == 0 {
		return nil, errors.New("received a ledger chunk without records")
	}
	var list []ledger.NumberedRecord
	for i, b := range m.Records {
		r, err := ledger.Decode(b)
		if err != nil {
			return nil, err
		}
		list = append(list, ledger.NumberedRecord{Number: m.First + uint64(i), Record: r})
	}
	return list, nil
}
