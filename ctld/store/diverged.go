package store

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	boltdb "github.com/hashicorp/raft-boltdb/v2"

	"muster/ctld/store/wal"
	"muster/internal/atomicfile"
	"muster/state"
)

// A diverged replica leaves its state in a file of the data directory, whose extension says how far the repair is.
const (
	evidencePrefix = "diverged-"
	divergedExt    = ".snapshot" // the replica must not start
	rejoinExt      = ".rejoin"   // its next start sets its data aside
)

// FailDiverged stops this replica because its state differs from the majority's. It saves the
// state to a file in the data directory, and the replica refuses to start until AllowRejoin.
func (s *Store) FailDiverged(reason string) {
	snap := s.Snapshot()
	path := filepath.Join(s.cfg.Dir, fmt.Sprint(evidencePrefix, snap.Index(), divergedExt))
	err := fmt.Errorf("state of controller %s has diverged: %s; stopping, state saved to %s; %s", s.cfg.Name, reason, path, rejoinHint(s.cfg.Dir))
	if werr := writeEvidence(path, snap); werr != nil {
		err = fmt.Errorf("state of controller %s has diverged: %s; stopping, failed to save the state: %w", s.cfg.Name, reason, werr)
	}
	s.cfg.Log.Error("state diverged from the majority of controllers", "index", snap.Index(), "err", err)
	s.fail(err)
}

func rejoinHint(dir string) string {
	return "to copy the majority's state, install its release and run: muster controllers rejoin --data " + dir
}

func writeEvidence(path string, snap *state.Snapshot) error {
	return atomicfile.Stream(path, 0o600, func(f io.Writer) error {
		w := bufio.NewWriterSize(f, snapshotBuffer)
		return errors.Join(snap.WriteSnapshot(w), w.Flush())
	})
}

// findEvidence returns the path, without its extension, and the extension of the saved state in dir. Both are "" if there is none.
func findEvidence(dir string) (stem, ext string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", "", nil
	}
	for _, e := range entries {
		ext := filepath.Ext(e.Name())
		if strings.HasPrefix(e.Name(), evidencePrefix) && (ext == divergedExt || ext == rejoinExt) {
			return filepath.Join(dir, strings.TrimSuffix(e.Name(), ext)), ext, nil
		}
	}
	return "", "", err
}

// checkNotDiverged prevents a diverged replica from restarting with the same log and snapshots.
func checkNotDiverged(dir string) error {
	stem, ext, err := findEvidence(dir)
	if err != nil || stem == "" {
		return err
	}
	return fmt.Errorf("%s: the state in this data directory diverged from that of the other controllers; %s", stem+ext, rejoinHint(dir))
}

// AllowRejoin lets the diverged replica in dir start without its data, if checkMajority confirms that the others do not
// need it. It returns the directory to which PrepareDir will move the data. It only renames one file, so root can
// call it at any point of the daemon's restarts.
func AllowRejoin(dir string, now time.Time, checkMajority func() error) (archive string, err error) {
	stem, ext, err := findEvidence(dir)
	switch {
	case err != nil:
		return "", err
	case stem == "":
		return "", fmt.Errorf("the state in %s has not diverged", dir)
	case ext == rejoinExt:
		return stem, nil
	}
	if err := checkMajority(); err != nil {
		return "", err
	}
	archive = stem + now.UTC().Format("-20060102T150405")
	if err := os.Rename(stem+ext, archive+rejoinExt); err != nil {
		return "", err
	}
	return archive, atomicfile.SyncDir(dir)
}

// PrepareDir must precede any use of a data directory. It refuses one that has an unsupported version or has diverged.
// After AllowRejoin, it instead sets the replica's files aside, along with those named in derived.
func PrepareDir(dir string, derived ...string) error {
	if err := CheckVersion(dir); err != nil {
		return err
	}
	archive, ext, err := findEvidence(dir)
	if err != nil {
		return err
	}
	if ext != rejoinExt {
		return checkNotDiverged(dir)
	}
	if err := setAside(dir, archive, slices.Concat(derived, wal.Files(), []string{logFileName, snapshotsDir, blobsDir})); err != nil {
		return fmt.Errorf("move the diverged data to %s: %w", archive, err)
	}
	return nil
}

// setAside moves the named files to archive, and leaves a replica that catches up like a new one. The saved state moves
// last, so that the next start completes an interrupted call.
func setAside(dir, archive string, names []string) error {
	cluster, controller, err := Owner(dir)
	if err != nil {
		return err
	}
	if err := claimDir(archive, owner{Cluster: cluster, Name: controller}); err != nil { // for inspect-log
		return err
	}
	for _, name := range names {
		if _, err := os.Lstat(filepath.Join(archive, name)); err == nil {
			continue
		}
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(archive, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := errors.Join(atomicfile.SyncDir(archive), atomicfile.Save(filepath.Join(dir, catchUpFile), nil)); err != nil {
		return err
	}
	if err := errors.Join(copyVote(filepath.Join(archive, logFileName), filepath.Join(dir, logFileName)), atomicfile.SyncDir(dir)); err != nil {
		return err
	}
	return errors.Join(os.Rename(archive+rejoinExt, filepath.Join(archive, "state.snapshot")), atomicfile.SyncDir(archive), atomicfile.SyncDir(dir))
}

// copyVote creates an empty log file with the term and the last vote of another. With them, the replica does not vote
// twice in a term, follow a deposed leader or bootstrap a new cluster.
func copyVote(from, to string) (err error) {
	if err := checkLogFile(from); err != nil {
		return err
	}
	if err := os.RemoveAll(to); err != nil { // from an interrupted call
		return err
	}
	source, err := openLogFile(from, func(error) {})
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := openLogFile(to, func(error) {})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.Close()) }()
	for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} { // of hashicorp/raft
		value, err := source.Get([]byte(key))
		if err == nil {
			err = target.Set([]byte(key), value)
		}
		if err != nil && !errors.Is(err, boltdb.ErrKeyNotFound) {
			return err
		}
	}
	return nil
}
