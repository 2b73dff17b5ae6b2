package staging

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/internal/atomicfile"
	"muster/internal/owneddir"
	"muster/internal/wire"
	"muster/noded/data/transfer"
)

// state says what an attempt's scratch directory holds. It is the name of a marker file, which changes only by a
// rename, because that also works on a full disk. The file holds the time for which unsaved results are kept.
type state string

const (
	stateNew     state = "staging.new"     // the attempt has not started
	stateIdle    state = "staging.idle"    // it has started, and has nothing to save so far
	stateUnsaved state = "staging.unsaved" // it may have results
	stateSaved   state = "staging.saved"
	stateKept    state = "staging.kept" // its results stay until the marker's modification time
)

// userFile holds the transfer.User as a wire frame, whose length reveals a partial write.
// It also pins the attempt's datasets in the cache, for as long as it exists.
const userFile = "staging.user"

// attemptDir is a hook.Attempt.Dir, which belongs to the daemon.
type attemptDir string

func (d attemptDir) path(name state) string { return filepath.Join(string(d), string(name)) }

// state returns the current state, or "" before create.
func (d attemptDir) state() state {
	for _, s := range []state{stateNew, stateIdle, stateUnsaved, stateSaved, stateKept} { // in the order of the renames
		if _, err := os.Lstat(d.path(s)); err == nil && d != "" {
			return s
		}
	}
	return ""
}

// with calls f, unless a user has replaced the directory.
func (d attemptDir) with(f func(*os.Root) error) error {
	root, err := owneddir.Open(string(d))
	if err != nil {
		return err
	}
	defer root.Close()
	return f(root)
}

// advance changes the state to next if it is from.
func (d attemptDir) advance(from, next state) error {
	err := d.with(func(root *os.Root) error { return root.Rename(string(from), string(next)) })
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// create writes the user's settings and, unless the directory is inherited, a marker that survives a power loss.
func (d attemptDir) create(user transfer.User, keep time.Duration) error {
	return d.with(func(root *os.Root) error {
		if err := root.WriteFile(userFile, wire.AppendFrame(nil, &user), 0o600); err != nil || d.state() != "" {
			return err
		}
		return atomicfile.WriteDurably(d.path(stateNew), []byte(keep.String()), 0o600)
	})
}

func (d attemptDir) readUser() (user transfer.User, err error) {
	err = d.with(func(root *os.Root) error {
		data, err := root.ReadFile(userFile)
		if err != nil {
			return err
		}
		return wire.ReadFrame(bytes.NewReader(data), &user, len(data))
	})
	if err != nil {
		return user, fmt.Errorf("read the job's settings for staging: %w", err)
	}
	return user, nil
}

// keep marks unsaved results as kept until a time, and removes the user's credentials.
func (d attemptDir) keep(until time.Time) error {
	return d.with(func(root *os.Root) error {
		if err := root.Chtimes(string(stateUnsaved), time.Time{}, until); err != nil {
			return err
		}
		return errors.Join(root.Rename(string(stateUnsaved), string(stateKept)), root.RemoveAll(userFile))
	})
}

// KeptUntil returns until when an attempt's directory must stay because it has unsaved results, or false if it is not
// being kept.
func KeptUntil(dir string) (time.Time, bool) {
	info, err := os.Lstat(attemptDir(dir).path(stateKept))
	if err != nil {
		return time.Time{}, false
	}
	return info.ModTime(), true
}

// keepOrphan starts to keep any unsaved results in a directory whose attempt is gone, as after a power loss.
func keepOrphan(dir string, now time.Time) error {
	d := attemptDir(dir)
	if d.state() != stateUnsaved {
		return nil
	}
	text, err := os.ReadFile(d.path(stateUnsaved))
	if err != nil {
		return err
	}
	keep, err := time.ParseDuration(string(text))
	if err != nil {
		return fmt.Errorf("read %s: %w", d.path(stateUnsaved), err)
	}
	return d.keep(now.Add(keep))
}
