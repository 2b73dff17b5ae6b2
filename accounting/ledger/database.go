package ledger

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"muster/internal/boltfile"
)

// database is a bbolt file of tables. Its methods return an error that wraps boltfile.ErrDamaged
// where bbolt would panic.
type database struct {
	bolt *bolt.DB
	file *os.File // a second handle, for checks that bypass bbolt
	info fs.FileInfo
	// txid is the ID of the last transaction known to be committed. bbolt silently falls back to
	// the one before if the newer of its two meta pages is damaged.
	txid    atomic.Int64
	writeMu sync.Mutex // keeps writes away from checkPages
}

// createDatabase creates a file with the given tables and calls init in its first transaction. It
// replaces any file at path.
func createDatabase(path string, tables []string, init func(*transaction)) error {
	if err := removeIfExists(path); err != nil {
		return err
	}
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: lockTimeout})
	if err != nil {
		return err
	}
	err = db.Update(func(raw *bolt.Tx) error {
		tx := &transaction{bolt: raw}
		tx.resetTables(tables...)
		init(tx)
		return tx.err
	})
	return errors.Join(err, db.Close())
}

// openDatabase opens an existing file. If it is to be written, its whole structure is checked
// first, because a write to a damaged tree can destroy intact pages.
func openDatabase(path string, options bolt.Options) (*database, error) {
	file, err := boltfile.Open(path, lockTimeout)
	if err != nil {
		return nil, err
	}
	d := &database{file: file}
	if options.ReadOnly {
		err = boltfile.CheckHeader(file)
	} else {
		err = boltfile.Check(file, nil)
	}
	if err == nil {
		d.info, err = file.Stat()
	}
	if err == nil {
		options.Timeout = lockTimeout
		err = boltfile.Guard(func() (err error) {
			d.bolt, err = bolt.Open(path, 0o600, &options)
			return err
		})
	}
	if errors.Is(err, bolterrors.ErrInvalid) || errors.Is(err, bolterrors.ErrChecksum) || errors.Is(err, bolterrors.ErrVersionMismatch) {
		err = boltfile.Damagef("%v", err)
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return d, nil
}

func (d *database) close() error { return errors.Join(d.bolt.Close(), d.file.Close()) }

// isUnlinked reports whether the file was deleted or replaced since it was opened.
func (d *database) isUnlinked() bool {
	info, err := os.Stat(d.file.Name())
	return errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(info, d.info)
}

// view runs f in a read transaction.
func (d *database) view(f func(*transaction) error) error { return d.run(false, f) }

// update runs f in a write transaction and commits it if f returns nil.
func (d *database) update(f func(*transaction) error) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	return d.run(true, f)
}

// checkPages checks the structure of a file that is written to. It runs at full speed, because writes wait for it.
func (d *database) checkPages() error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	return boltfile.Check(d.file, nil)
}

func (d *database) run(writable bool, f func(*transaction) error) error {
	if d.isUnlinked() {
		return boltfile.Damagef("the file was deleted or replaced while in use")
	}
	if err := boltfile.CheckHeader(d.file); err != nil {
		return err
	}
	// DB.Update is not used: after a panic it rereads the freelist, and a second panic there
	// would leave the database locked.
	return boltfile.Guard(func() error {
		committed := d.txid.Load()
		raw, err := d.bolt.Begin(writable)
		if err != nil {
			return err
		}
		defer raw.Rollback() // does nothing after Commit
		id := int64(raw.ID())
		if id < committed || writable && id == committed {
			return boltfile.Damagef("transaction %d was lost", committed)
		}
		if !writable {
			d.txid.CompareAndSwap(0, id)
		}
		tx := &transaction{bolt: raw}
		err = f(tx)
		switch {
		case tx.err != nil:
			return tx.err
		case err != nil || !writable:
			return err
		}
		if err := raw.Commit(); err != nil {
			return err
		}
		d.txid.Store(id)
		return nil
	})
}
