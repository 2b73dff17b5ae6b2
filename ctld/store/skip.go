package store

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"muster/internal/atomicfile"
	"muster/internal/faults"
	"muster/internal/panics"
	"muster/state"
)

// skipHint tells the operator how to get past an entry that cannot be applied.
const skipHint = "; if every controller stops at this entry, stop them all, find the command with " +
	"\"muster controllers inspect-log --replay\" and remove it on each with \"muster controllers skip-entry\"; " +
	"if the entry was skipped on the others, skip it here too"

// applyGuarded applies an entry to the machine. After an error the machine must not be used.
func (f *fsm) applyGuarded(index uint64, e *state.Entry) (results []state.Result, err error) {
	err = f.guard.Run("Raft entry", func() error {
		if faults.Enabled(faults.PoisonEntry) {
			injectCrash(e)
		}
		results, err = f.machine.Apply(index, e)
		return err
	}, "index", index)
	if p, ok := errors.AsType[*panics.Error](err); ok {
		err = fmt.Errorf("panic: %v", p.Value)
	}
	return results, err
}

// injectCrash implements faults.PoisonEntry.
func injectCrash(e *state.Entry) {
	for _, c := range e.Commands {
		if bytes.Contains(c.Body, []byte("poison-panic")) {
			panic("injected fault")
		}
		if bytes.Contains(c.Body, []byte("poison-memory")) {
			hoard := make([][]byte, 1024)
			for i := range hoard {
				hoard[i] = bytes.Repeat([]byte{1}, 1<<20)
			}
			panic(fmt.Sprintf("injected fault after allocating %d MiB", len(hoard)))
		}
	}
}

// rejectEntry logs an entry that cannot be decoded or applied, and adds the remedy to err. e is nil
// if the entry is undecodable.
func (f *fsm) rejectEntry(l *raft.Log, e *state.Entry, err error) error {
	var names []string
	if e != nil {
		for i := range e.Commands {
			names = append(names, CommandName(e.Commands[i].Kind))
		}
	}
	slices.Sort(names)
	if IsFromNewerRelease(err) {
		err = fmt.Errorf("%w; install the newer release that has written it, which muster upgrade status on another controller shows", err)
	} else {
		err = fmt.Errorf("%w%s", err, skipHint)
	}
	f.store.cfg.Log.Error("cannot apply Raft entry; stopping", "index", l.Index, "term", l.Term,
		"commands", len(names), "kinds", strings.Join(slices.Compact(names), ","), "err", err)
	return err
}

// CommandName returns the name of a command kind, such as "Submit".
func CommandName(k state.Kind) string {
	c, err := (&state.Envelope{Kind: k}).Decode()
	if err != nil {
		return fmt.Sprintf("Kind%d", k)
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", c), "*state.")
}

// OfflineLog is the Raft log of a stopped controller. It is not safe for concurrent use.
type OfflineLog struct {
	// First and Last are the indexes of the oldest and newest entry, or 0 if there is none. The
	// newest entries may be uncommitted.
	First, Last uint64
	// SnapshotIndex is the last index that the newest snapshot covers, or 0.
	SnapshotIndex uint64

	store      *Store
	snaps      raft.SnapshotStore
	snapshotID string
}

// LogEntry is an entry of an OfflineLog.
type LogEntry struct {
	Raft  raft.Log
	Entry *state.Entry // nil for Raft's own entries and if Err is set
	Err   error        // why the entry cannot be decoded
}

// OpenOfflineLog opens the log in cfg.Dir. It fails if the controller is running.
func OpenOfflineLog(cfg Config) (*OfflineLog, error) {
	s, snaps, err := openStopped(cfg)
	if err != nil {
		return nil, err
	}
	l := &OfflineLog{store: s, snaps: snaps}
	list, err := snaps.List()
	if len(list) > 0 {
		l.SnapshotIndex = list[0].Index
		l.snapshotID = list[0].ID
	}
	if err == nil {
		l.First, err = s.log.FirstIndex()
	}
	if err == nil {
		l.Last, err = s.log.LastIndex()
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// Close makes all changes durable and closes the files.
func (l *OfflineLog) Close() error { return l.store.closeStopped() }

// Read returns the entry at an index.
func (l *OfflineLog) Read(index uint64) (*LogEntry, error) {
	e := &LogEntry{}
	if err := l.store.log.GetLog(index, &e.Raft); err != nil {
		return nil, fmt.Errorf("read Raft entry %d: %w", index, err)
	}
	if e.Raft.Type == raft.LogCommand {
		e.Entry, e.Err = new(entryDecoder).decode(e.Raft.Data)
	}
	return e, nil
}

// LoadSnapshot loads the newest snapshot, if there is one, into memory for Apply.
func (l *OfflineLog) LoadSnapshot() error {
	if l.snapshotID == "" {
		return nil
	}
	_, r, err := l.snaps.Open(l.snapshotID)
	if err != nil {
		return err
	}
	defer r.Close()
	return l.store.fsm.machine.Restore(r)
}

// Apply applies an entry to the state in memory, without changing any file. A panic is logged with
// its stack and returned as an error.
func (l *OfflineLog) Apply(index uint64, e *state.Entry) error {
	_, err := l.store.fsm.applyGuarded(index, e)
	return err
}

// Skip rewrites an entry, replacing the commands at the given zero-based positions with
// state.Skipped. An undecodable entry is replaced as a whole. The result depends only on the entry
// and the positions, so it is the same on every replica, and a replica that lacks the entry
// receives the rewritten version from the leader. Skip returns the path of a copy of the original.
func (l *OfflineLog) Skip(e *LogEntry, positions []int) (saved string, err error) {
	index := e.Raft.Index
	saved = filepath.Join(l.store.cfg.Dir, fmt.Sprintf("skipped-%d.entry", index))
	if e.Raft.Type != raft.LogCommand {
		return "", fmt.Errorf("entry %d belongs to Raft itself and holds no commands", index)
	}
	if e.Entry == nil {
		e.Entry = &state.Entry{Commands: make([]state.Envelope, 1)}
		positions = []int{0}
	}
	for _, i := range positions {
		if i < 0 || i >= len(e.Entry.Commands) {
			return "", fmt.Errorf("entry %d has %d commands, so there is no command %d", index, len(e.Entry.Commands), i+1)
		}
		e.Entry.Commands[i].Skip()
	}
	if _, err := os.Stat(saved); errors.Is(err, fs.ErrNotExist) { // a second run keeps the original
		if err := atomicfile.Save(saved, e.Raft.Data); err != nil {
			return "", err
		}
	}
	e.Raft.Data = new(entryEncoder).encode(e.Entry)
	e.Err = nil
	rewritten := e.Raft
	return saved, l.store.log.StoreLog(&rewritten)
}
