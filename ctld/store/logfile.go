package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"muster/ctld/store/wal"
	"muster/internal/boltfile"
	"muster/internal/faults"
)

const (
	logFileName = "raft.db"
	sumSize     = 4
	// Buckets of raft-boltdb.
	entriesBucket = "logs"
	stableBucket  = "conf"
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// logFile is Raft's bbolt store with a checksum on every log entry and stable value. It turns
// bbolt's panics into errors that name the file and the remedy.
type logFile struct {
	db       *boltdb.BoltStore
	path     string
	onDamage func(error)
	// allocated is the offset up to which the file has blocks. Only reserve uses it.
	allocated int64
}

// openLogFile opens or creates the store at path. It calls onDamage for damage found later.
func openLogFile(path string, onDamage func(error)) (*logFile, error) {
	f := &logFile{path: path, onDamage: onDamage}
	err := f.guard(func() (err error) {
		f.db, err = boltdb.New(boltdb.Options{Path: path, MsgpackUseNewTimeFormat: true, NoSync: faults.Enabled(faults.BoltNoSync),
			BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: lockTimeout, InitialMmapSize: logMmapSize}})
		return err
	})
	return f, err
}

// checkLogFile verifies an existing store before it is opened for writing, which walks all its
// pages in a goroutine whose panics cannot be recovered.
func checkLogFile(path string) error {
	file, err := boltfile.Open(path, lockTimeout)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(filepath.Dir(path), catchUpFile))
	isNew := err == nil
	if isNew && info.Size() == 0 {
		return nil // an interrupted first start
	}
	err = boltfile.Check(file, nil)
	if err == nil {
		err = boltfile.Guard(func() error { return checkStableValues(path, isNew) })
	}
	if errors.Is(err, boltfile.ErrDamaged) {
		return logDamageError(path, err)
	}
	return err
}

// checkStableValues verifies all stable values. A damaged key would otherwise look like one that
// was never set. If isNew, the buckets may not have been created yet.
func checkStableValues(path string, isNew bool) error {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		if first, _ := tx.Cursor().First(); first == nil && isNew {
			return nil
		}
		stable := tx.Bucket([]byte(stableBucket))
		if stable == nil || tx.Bucket([]byte(entriesBucket)) == nil {
			return boltfile.Damagef("a bucket is missing")
		}
		return stable.ForEach(func(key, stored []byte) error {
			_, err := verifyStableValue(key, stored)
			return err
		})
	})
}

func logDamageError(path string, err error) error {
	return fmt.Errorf("Raft log %s is %w%s", path, err, wal.DamageHint)
}

// guard runs an operation on the file and reports any damage that it finds.
func (f *logFile) guard(op func() error) error {
	err := boltfile.Guard(op)
	if errors.Is(err, boltfile.ErrDamaged) {
		err = logDamageError(f.path, err)
		f.onDamage(err)
	}
	return err
}

// Close closes the file.
func (f *logFile) Close() error { return f.db.Close() }

// FirstIndex implements raft.LogStore.
func (f *logFile) FirstIndex() (uint64, error) { return f.index(f.db.FirstIndex) }

// LastIndex implements raft.LogStore.
func (f *logFile) LastIndex() (uint64, error) { return f.index(f.db.LastIndex) }

func (f *logFile) index(read func() (uint64, error)) (index uint64, err error) {
	err = f.guard(func() error {
		index, err = read()
		return err
	})
	return index, err
}

// entrySum returns the checksum of an entry with the given extensions.
func entrySum(l *raft.Log, extensions []byte) uint32 {
	head := binary.BigEndian.AppendUint64(nil, l.Index)
	head = append(binary.BigEndian.AppendUint64(head, l.Term), byte(l.Type))
	return crc32.Update(crc32.Checksum(append(head, extensions...), crcTable), crcTable, l.Data)
}

// GetLog implements raft.LogStore.
func (f *logFile) GetLog(index uint64, out *raft.Log) error {
	return f.guard(func() error {
		err := f.db.GetLog(index, out)
		if errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
			return err
		}
		n := len(out.Extensions) - sumSize
		if err != nil || n < 0 || out.Index != index || entrySum(out, out.Extensions[:n]) != binary.BigEndian.Uint32(out.Extensions[n:]) {
			return boltfile.Damagef("checksum mismatch in entry %d", index)
		}
		out.Extensions = append([]byte(nil), out.Extensions[:n]...)
		return nil
	})
}

// StoreLog implements raft.LogStore.
func (f *logFile) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. The checksum is stored at the end of the extensions.
func (f *logFile) StoreLogs(logs []*raft.Log) error {
	summed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		entry := *l
		entry.Extensions = binary.BigEndian.AppendUint32(slices.Clip(l.Extensions), entrySum(l, l.Extensions))
		summed[i] = &entry
	}
	return f.guard(func() error { return f.db.StoreLogs(summed) })
}

// DeleteRange implements raft.LogStore.
func (f *logFile) DeleteRange(from, to uint64) error {
	return f.guard(func() error { return f.db.DeleteRange(from, to) })
}

func stableSum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, crcTable), crcTable, value)
}

// verifyStableValue returns a stored value without its checksum.
func verifyStableValue(key, stored []byte) ([]byte, error) {
	n := len(stored) - sumSize
	if n < 0 || stableSum(key, stored[:n]) != binary.BigEndian.Uint32(stored[n:]) {
		return nil, boltfile.Damagef("checksum mismatch in the value of %.32q", key)
	}
	return stored[:n], nil
}

// Set implements raft.StableStore.
func (f *logFile) Set(key, value []byte) error {
	stored := binary.BigEndian.AppendUint32(slices.Clip(value), stableSum(key, value))
	return f.guard(func() error { return f.db.Set(key, stored) })
}

// Get implements raft.StableStore. It returns boltdb.ErrKeyNotFound unwrapped, as Raft expects.
func (f *logFile) Get(key []byte) (value []byte, err error) {
	err = f.guard(func() error {
		if value, err = f.db.Get(key); err == nil {
			value, err = verifyStableValue(key, value)
		}
		return err
	})
	return value, err
}

// SetUint64 implements raft.StableStore.
func (f *logFile) SetUint64(key []byte, value uint64) error {
	return f.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore.
func (f *logFile) GetUint64(key []byte) (uint64, error) {
	value, err := f.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
