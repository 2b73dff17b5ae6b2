package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"muster/ctld/store/wal"
	"muster/state"
)

// PeekLog passes the entries in the Raft log of a stopped controller to visit, newest first, until that returns false. It
// omits those that it cannot decode. Unlike OpenOfflineLog, it changes no file. If the controller is running, the error
// wraps boltfile.ErrLocked.
func PeekLog(dir string, visit func(*state.Entry) bool) error {
	file := &logFile{path: filepath.Join(dir, logFileName), onDamage: func(error) {}}
	if err := checkLogFile(file.path); err != nil {
		return err
	}
	err := file.guard(func() (err error) {
		file.db, err = boltdb.New(boltdb.Options{Path: file.path, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: lockTimeout}})
		return err
	})
	if err != nil {
		return err
	}
	defer file.Close()
	var decoder entryDecoder
	wantsMore := func(l *raft.Log) bool {
		if l.Type != raft.LogCommand {
			return true
		}
		e, err := decoder.decode(l.Data)
		return err != nil || visit(e)
	}
	tail, tailErr := wal.Peek(dir, file)
	for _, l := range slices.Backward(tail) {
		if !wantsMore(l) {
			return nil
		}
	}
	index, err := file.LastIndex()
	for ; err == nil && index > 0; index-- {
		var l raft.Log
		if err = file.GetLog(index, &l); err == nil && !wantsMore(&l) {
			break
		}
	}
	if errors.Is(err, raft.ErrLogNotFound) { // the beginning of the log
		err = nil
	}
	return errors.Join(tailErr, err)
}

// PeekSnapshot opens the newest Raft snapshot in a data directory. Unlike Raft's snapshot store, it changes no file.
func PeekSnapshot(dir string) (*os.File, error) {
	entries, err := os.ReadDir(filepath.Join(dir, snapshotsDir))
	if err != nil {
		return nil, err
	}
	var newest string
	var newestIndex uint64
	for _, e := range entries {
		var term, index uint64
		_, err := fmt.Sscanf(e.Name(), "%d-%d-", &term, &index)
		if err == nil && filepath.Ext(e.Name()) != ".tmp" && index >= newestIndex {
			newest, newestIndex = e.Name(), index
		}
	}
	if newest == "" {
		return nil, fmt.Errorf("snapshot in %s: %w", dir, fs.ErrNotExist)
	}
	return os.Open(filepath.Join(dir, snapshotsDir, newest, "state.bin"))
}
