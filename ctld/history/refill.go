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
	"muster/state"
)

const (
	// refillPause is the shortest time between two tries to get missing records,
	// and refillPauseMost the longest.
	refillPause     = 100 * time.Millisecond
	refillPauseMost = 10 * time.Second
	// refillQuiet is how long another controller may take for the next chunk.
	refillQuiet = 10 * time.Second
)

// Missing is how many finished records have left the outbox and are not in this
// ledger: this controller was away for long, or has lost its ledger.
func (l *Ledger) Missing(snap *state.Snapshot) uint64 {
	first, _ := snap.OutboxRange()
	if last := l.Last(); first > last+1 {
		return first - 1 - last
	}
	return 0
}

// Behind is the answer to whoever reads meanwhile; agents ask the next controller.
func (l *Ledger) Behind(missing uint64) error {
	e := api.Errorf(api.ErrUnavailable, "the ledger of controller %s is catching up: %d finished jobs are missing", l.cfg.Name, missing)
	e.Hint = "it fetches them from the other controllers; if none has them, put its ledger directory back from a copy"
	return e
}

// refill gets the records before the outbox from the other controllers, and
// tries until it has them or ctx ends. Its error is that of this ledger's disk.
func (l *Ledger) refill(ctx context.Context, snap *state.Snapshot) error {
	first, _ := snap.OutboxRange()
	l.cfg.Log.Warn("this controller's ledger lacks finished jobs; they are fetched from the others", "from", l.Last()+1, "through", first-1)
	for pause := refillPause; ; pause = min(2*pause, refillPauseMost) {
		before := l.Last()
		failed, err := l.fetchThrough(ctx, first-1)
		switch {
		case err != nil:
			return err
		case failed == nil:
			l.cfg.Log.Info("this controller's ledger has caught up", "through", l.Last())
			return nil
		case l.Last() > before:
			pause = refillPause
		}
		if ctx.Err() == nil {
			l.cfg.Log.Warn("finished jobs are still missing in this controller's ledger", "from", l.Last()+1, "through", first-1, "err", failed)
		}
		if !l.pause(ctx, pause+rand.N(pause)) {
			return nil
		}
	}
}

// fetchThrough asks each of the others once, in any order, until the ledger goes
// up to a number. What the others fail with is apart from what this disk does.
func (l *Ledger) fetchThrough(ctx context.Context, through uint64) (failed, disk error) {
	failures := []error{errors.New("no other controller has all of them")}
	names := l.cfg.Others()
	for _, i := range rand.Perm(len(names)) {
		client, ok := l.cfg.Client(names[i])
		if !ok {
			continue // no member any more
		}
		err, disk := l.fetch(ctx, client, through)
		if disk != nil || l.Last() >= through {
			return nil, disk
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("controller %s: %w", names[i], err))
		}
	}
	return errors.Join(failures...), nil
}

// fetch appends what one controller has.
func (l *Ledger) fetch(ctx context.Context, client pb.ControllerClient, through uint64) (failed, disk error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	quiet := time.AfterFunc(refillQuiet, cancel)
	defer quiet.Stop()
	stream, err := client.Ledger(ctx, &pb.LedgerRequest{From: l.Last() + 1, Through: through})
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
		quiet.Stop()
		list, err := numbered(m)
		if err != nil {
			return err, nil
		}
		err = l.file.Append(m.First+uint64(len(list))-1, list)
		if errors.Is(err, ledger.ErrGap) {
			return err, nil
		}
		if err != nil {
			return nil, fmt.Errorf("write finished jobs of another controller: %w", err)
		}
		l.tell()
		quiet.Reset(refillQuiet)
	}
}

// numbered reads the records of a chunk.
func numbered(m *pb.LedgerChunk) ([]ledger.Numbered, error) {
	if len(m.Records) == 0 {
		return nil, errors.New("it sent a chunk without records")
	}
	var list []ledger.Numbered
	for i, b := range m.Records {
		r, err := ledger.Decode(b)
		if err != nil {
			return nil, err
		}
		list = append(list, ledger.Numbered{Number: m.First + uint64(i), Record: r})
	}
	return list, nil
}
