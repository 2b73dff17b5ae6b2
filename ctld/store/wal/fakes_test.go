package wal

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

// In-memory disks and backing store, with power that can fail in the middle of any write.

var (
	errPower = errors.New("the power is off")
	errWrite = errors.New("the disk refused a write")
)

// sector is the number of bytes written atomically. Real sectors are larger, so a log that
// survives this size survives those too.
const sector = 16

// power injects faults into all of a machine's disks.
type power struct {
	left    int            // writes until the power fails; -1 for never
	refuse  int            // writes until one returns an error; -1 for never
	landed  func(int) bool // reports whether a sector of a failing write is persisted
	applied func() bool    // reports whether a failing transaction is committed
}

func reliablePower() *power { return &power{left: -1, refuse: -1} }

// countWrite accounts for one write and returns the injected error, if any.
func (p *power) countWrite() error {
	switch p.left {
	case -1:
	case 0:
		return errPower
	default:
		p.left--
		if p.left == 0 {
			return errPower
		}
	}
	if p.refuse >= 0 {
		p.refuse--
		if p.refuse == -1 {
			return errWrite
		}
	}
	return nil
}

// memoryDisk is an in-memory segment file.
type memoryDisk struct {
	power *power
	data  []byte
}

func (d *memoryDisk) ReadAt(p []byte, off int64) (int, error) { return copy(p, d.data[off:]), nil }

func (d *memoryDisk) WriteAt(p []byte, off int64) (int, error) {
	before := d.power.left
	if err := d.power.countWrite(); err != nil {
		if before == 0 { // power was already off
			return 0, err
		}
		for at := int64(0); at < int64(len(p)); {
			n := min(sector-(off+at)%sector, int64(len(p))-at)
			if d.power.landed(int((off + at) / sector)) {
				copy(d.data[off+at:off+at+n], p[at:])
			}
			at += n
		}
		return 0, err
	}
	return copy(d.data[off:], p), nil
}

func (d *memoryDisk) Close() error { return nil }

// memoryStore is an in-memory transactional backing store.
type memoryStore struct {
	raft.StableStore
	power *power
	mu    sync.Mutex
	logs  map[uint64]raft.Log
	keys  map[string][]byte
	gate  chan struct{} // if set, StoreLogs first receives from it
}

func newMemoryStore(p *power) *memoryStore {
	return &memoryStore{power: p, logs: map[uint64]raft.Log{}, keys: map[string][]byte{}}
}

// transact runs f as one transaction.
func (m *memoryStore) transact(f func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.power.left
	err := m.power.countWrite()
	if err == nil || before > 0 && errors.Is(err, errPower) && m.power.applied() {
		f()
	}
	return err
}

func (m *memoryStore) StoreLog(l *raft.Log) error { return m.StoreLogs([]*raft.Log{l}) }

func (m *memoryStore) StoreLogs(logs []*raft.Log) error {
	if m.gate != nil {
		<-m.gate
	}
	return m.transact(func() {
		for _, l := range logs {
			m.logs[l.Index] = *l
		}
	})
}

func (m *memoryStore) DeleteRange(from, to uint64) error {
	return m.transact(func() { maps.DeleteFunc(m.logs, func(i uint64, _ raft.Log) bool { return from <= i && i <= to }) })
}

func (m *memoryStore) GetLog(index uint64, l *raft.Log) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	found, ok := m.logs[index]
	if !ok {
		return raft.ErrLogNotFound
	}
	*l = found
	return nil
}

func (m *memoryStore) FirstIndex() (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.logs) == 0 {
		return 0, nil
	}
	return slices.Min(slices.Collect(maps.Keys(m.logs))), nil
}

func (m *memoryStore) LastIndex() (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.logs) == 0 {
		return 0, nil
	}
	return slices.Max(slices.Collect(maps.Keys(m.logs))), nil
}

func (m *memoryStore) Set(key, value []byte) error {
	return m.transact(func() { m.keys[string(key)] = slices.Clone(value) })
}

func (m *memoryStore) Get(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	v, ok := m.keys[string(key)]
	if !ok {
		return nil, boltdb.ErrKeyNotFound
	}
	return v, nil
}

// machine is a simulated host whose disks survive reboots.
type machine struct {
	power *power
	disks [2]*memoryDisk
	store *memoryStore
	id    uint64
}

// newMachine returns a machine with formatted segments of the given size.
func newMachine(size int64, id uint64) *machine {
	p := reliablePower()
	m := &machine{power: p, store: newMemoryStore(p), id: id}
	for i := range m.disks {
		m.disks[i] = &memoryDisk{power: p, data: make([]byte, size)}
	}
	if err := m.newLog().format(id); err != nil {
		panic(err)
	}
	return m
}

// newLog returns an unrecovered log on the machine's disks. Background flushes run synchronously,
// so that runs are deterministic.
func (m *machine) newLog() *Log {
	var s [2]*segment
	for i, d := range m.disks {
		s[i] = &segment{disk: d, size: int64(len(d.data))}
	}
	l := newLog(m.store, s)
	l.spawn = func(f func()) { f() }
	return l
}

// boot restores power and recovers the log.
func (m *machine) boot() (*Log, error) {
	*m.power = power{left: -1, refuse: -1}
	l := m.newLog()
	return l, l.recover(m.id)
}
