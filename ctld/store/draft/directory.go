package draft

import (
	"errors"
	"fmt"
	"path/filepath"

	"muster/accounting/ledger"
	"muster/ctld/store"
	"muster/internal/boltfile"
	"muster/state"
)

// ErrDataDirectory is wrapped by the refusal of a data directory of the draft.
var ErrDataDirectory = errors.New("it was written by a build before release 0.1.0, and was not changed; " +
	"start the controllers with that build, take a backup with its muster backup, and restore that with this build's muster restore " +
	"(see \"From a build before 0.1.0\" in the changelog)")

// CheckDir refuses a controller's data directory if the draft has written it. It changes no file, so it must precede
// every other use of the directory. The newest record that shows its origin decides. Damaged files are passed over,
// because whoever opens them reports the damage with its remedy.
func CheckDir(dir string) error {
	if v, err := store.ReadVersion(dir); err != nil || v > Version {
		return store.CheckVersion(dir)
	}
	for _, search := range []func(string) (Origin, error){logOrigin, snapshotOrigin, ledgerOrigin} {
		switch origin, err := search(dir); {
		case errors.Is(err, boltfile.ErrLocked):
			return fmt.Errorf("data directory %s: %w; is its controller already running?", dir, err)
		case origin == OfRelease:
			return nil
		case origin == OfDraft:
			return fmt.Errorf("data directory %s: %w", dir, ErrDataDirectory)
		}
	}
	return nil
}

func logOrigin(dir string) (origin Origin, err error) {
	err = store.PeekLog(dir, func(e *state.Entry) bool {
		for i := 0; i < len(e.Commands) && origin == Unknown; i++ {
			origin = commandOrigin(&e.Commands[i])
		}
		return origin == Unknown
	})
	return origin, err
}

func ledgerOrigin(dir string) (origin Origin, err error) {
	err = ledger.Peek(filepath.Join(dir, "ledger"), func(record []byte) bool {
		origin = HistoryOrigin(record)
		return origin == Unknown
	})
	return origin, err
}

func snapshotOrigin(dir string) (Origin, error) {
	file, err := store.PeekSnapshot(dir)
	if err != nil {
		return Unknown, err
	}
	defer file.Close()
	var search snapshotSearch
	err = state.VerifyConverted(file, &search)
	if HasDraftField(err) {
		return OfDraft, nil
	}
	return search.origin, err
}

// snapshotSearch is a state.Converter that changes nothing, and ends the reading once it knows the origin. Any node of a
// release decides: 0.1.0 could open some directories of the draft, and then rewrote each node when it registered.
type snapshotSearch struct{ origin Origin }

var errDecided = errors.New("the origin is known")

// Cluster implements state.Converter.
func (s *snapshotSearch) Cluster(record []byte) ([]byte, error) { return record, nil }

// Node implements state.Converter.
func (s *snapshotSearch) Node(record []byte) ([]byte, error) {
	if origin := NodeOrigin(record); origin != Unknown {
		s.origin = origin
	}
	if s.origin == OfRelease {
		return nil, errDecided
	}
	return record, nil
}

// Partition implements state.Converter.
func (s *snapshotSearch) Partition(record []byte) ([]byte, error) { return record, nil }

// Trust implements state.Converter.
func (s *snapshotSearch) Trust(record []byte) ([]byte, error) { return record, nil }

// Job implements state.Converter.
func (s *snapshotSearch) Job(record []byte) ([]byte, error) {
	if s.origin == Unknown {
		s.origin = JobOrigin(record)
	}
	if s.origin != Unknown {
		return nil, errDecided
	}
	return record, nil
}
