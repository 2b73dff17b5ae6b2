package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

// addressBook chooses between the address of a member in this controller's cluster file and that in Raft's configuration.
//
// An address that an administrator has edited into the file wins, because controllers that cannot reach each other cannot
// change Raft's configuration. But the file is only a copy, and goes out of date when a controller joins again at another
// address. So an address of the file that has once agreed with Raft's is confirmed, and from then on Raft's wins.
// It is safe for concurrent use.
type addressBook struct {
	file        []Member
	isConfirmed []atomic.Bool // by index in file
	changed     chan struct{}
	stable      *logFile
}

func confirmedAddressKey(name string) []byte { return []byte("ConfirmedAddress/" + name) }

func openAddressBook(file []Member, stable *logFile) (*addressBook, error) {
	b := &addressBook{file: file, isConfirmed: make([]atomic.Bool, len(file)), changed: make(chan struct{}, 1), stable: stable}
	for i, m := range file {
		confirmed, err := stable.Get(confirmedAddressKey(m.Name))
		if err != nil && !errors.Is(err, boltdb.ErrKeyNotFound) {
			return nil, fmt.Errorf("read the address of controller %s: %w", m.Name, err)
		}
		b.isConfirmed[i].Store(string(confirmed) == m.Address)
	}
	return b, nil
}

// choose returns the address of a member that has the address inRaft in Raft's configuration. It never waits for the disk.
func (b *addressBook) choose(name, inRaft string) string {
	i := memberIndex(b.file, name)
	switch {
	case i < 0 || b.isConfirmed[i].Load():
		return inRaft
	case b.file[i].Address == inRaft:
		b.isConfirmed[i].Store(true)
		wake(b.changed)
	}
	return b.file[i].Address
}

// save stores which addresses are confirmed.
func (b *addressBook) save() error {
	for i, m := range b.file {
		if !b.isConfirmed[i].Load() {
			continue
		}
		if err := b.stable.Set(confirmedAddressKey(m.Name), []byte(m.Address)); err != nil {
			return err
		}
	}
	return nil
}

// saveAddresses saves the address book whenever it changes, until ctx is canceled.
func (s *Store) saveAddresses(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.addresses.changed:
		}
		if err := s.addresses.save(); err != nil {
			s.cfg.Log.Warn("failed to save the addresses of the controllers", "err", err)
		}
	}
}
