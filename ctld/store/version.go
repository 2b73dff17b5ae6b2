package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"muster/api"
	"muster/internal/atomicfile"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/state"
)

// versionFile holds the highest cluster version that a replica has applied, as a decimal number. It lets another
// release refuse the data directory before it opens, and perhaps repairs, any other file.
const versionFile = "version"

// CheckVersion returns an error if a data directory has a cluster version that this build does not support.
func CheckVersion(dir string) error {
	v, err := ReadVersion(dir)
	if err == nil && v != 0 {
		err = v.Check()
	}
	if err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	return nil
}

// ReadVersion returns the cluster version of a data directory, or 0 if nothing has been applied yet.
func ReadVersion(dir string) (version.Cluster, error) {
	text, err := os.ReadFile(filepath.Join(dir, versionFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("the file %s is damaged: %w", versionFile, err)
	}
	return version.Cluster(n), nil
}

// recordVersion brings the version file up to date. It precedes the publication of a snapshot, from which on the
// ledger and the Raft snapshots may hold newer fields.
func (f *fsm) recordVersion() error {
	current := f.machine.Snapshot().Version()
	if current <= f.recordedVersion {
		return nil
	}
	dir := f.store.cfg.Dir
	recorded, err := ReadVersion(dir) // higher while the log is replayed
	if err == nil && current > recorded {
		err = atomicfile.Save(filepath.Join(dir, versionFile), fmt.Appendln(nil, current))
	}
	if err != nil {
		return fmt.Errorf("record cluster version %d in %s: %w", current, dir, err)
	}
	f.recordedVersion = max(current, recorded)
	return nil
}

// checkNeed refuses a command that a controller of the current cluster version could not read.
func (s *Store) checkNeed(need wire.Need) error {
	if need.Version == 0 || need.Version <= s.Snapshot().Version() {
		return nil
	}
	return &api.Error{
		Kind: api.ErrState,
		Text: fmt.Sprintf("the request needs cluster version %d, for %s, but the cluster has version %d", need.Version, need.Field, s.Snapshot().Version()),
		Hint: "an administrator must finish the upgrade with muster upgrade finalize",
	}
}

// IsFromNewerRelease reports whether err is about data that this build is too old for.
func IsFromNewerRelease(err error) bool {
	_, isUnknown := errors.AsType[*wire.UnknownFieldError](err)
	return isUnknown || errors.Is(err, state.ErrUnsupported)
}
