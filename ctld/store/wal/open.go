package wal

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"

	"muster/internal/atomicfile"
)

// idKey is the key under which the backing store holds the log's random ID. Once it is set, the
// segments must exist too, because they may hold acknowledged entries.
const idKey = "tail"

// Open opens or creates the log whose segments are in dir, and flushes any entries that a previous
// process left in them to the backing store.
func Open(dir string, backing Store) (*Log, error) {
	id, err := backing.Get([]byte(idKey))
	if err != nil && !errors.Is(err, boltdb.ErrKeyNotFound) {
		return nil, fmt.Errorf("open Raft log in %s: %w", dir, err)
	}
	isNew := len(id) == 0
	if isNew { // any existing files are from a first start that crashed
		id = make([]byte, 8)
		rand.Read(id) // never fails
		for _, path := range segmentPaths(dir) {
			if err := createSegmentFile(path); err != nil {
				return nil, fmt.Errorf("create Raft log segment: %w", err)
			}
		}
	}
	segments, err := openSegments(dir)
	if err != nil { // truncated or missing
		return nil, fmt.Errorf("open Raft log segments in %s: %w%s", dir, err, DamageHint)
	}
	l := newLog(backing, segments)
	err = l.start(dir, isNew, id)
	if err != nil {
		for _, s := range segments {
			err = errors.Join(err, s.disk.Close())
		}
		return nil, fmt.Errorf("load Raft log segments in %s: %w", dir, err)
	}
	return l, nil
}

// Peek returns the entries in the segments in dir that may be missing from the backing store. It changes no file.
func Peek(dir string, backing Store) ([]*raft.Log, error) {
	id, err := backing.Get([]byte(idKey))
	if err != nil {
		return nil, err
	}
	var segments [2]*segment
	for i, path := range segmentPaths(dir) {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		segments[i] = &segment{disk: f, size: segmentBytes}
	}
	return newLog(backing, segments).readSegments(binary.LittleEndian.Uint64(id))
}

// start formats a new log or recovers an existing one.
func (l *Log) start(dir string, isNew bool, id []byte) error {
	number := binary.LittleEndian.Uint64(id)
	if !isNew {
		return l.recover(number)
	}
	if err := l.format(number); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(dir); err != nil {
		return err
	}
	return l.backing.Set([]byte(idKey), id)
}

func openSegments(dir string) (segments [2]*segment, err error) {
	for i, path := range segmentPaths(dir) {
		d, err := openDisk(path)
		if err != nil {
			if i == 1 {
				err = errors.Join(err, segments[0].disk.Close())
			}
			return segments, err
		}
		segments[i] = &segment{disk: d, size: segmentBytes}
	}
	return segments, nil
}

func newLog(backing Store, segments [2]*segment) *Log {
	return &Log{backing: backing, segments: segments, current: newSegmentEntries(), spawn: func(f func()) { go f() }}
}

// format initializes an empty log.
func (l *Log) format(id uint64) error {
	for i, s := range l.segments {
		if err := s.reset(header{id: id, generation: uint64(2 - i), first: 1, flushed: true}); err != nil {
			return err
		}
	}
	l.active = 0
	return nil
}

// DamageHint tells the operator how to deal with a damaged log. It is appended to the error
// message.
const DamageHint = ": this controller may have lost acknowledged changes; move its data directory away, and run muster up or muster join " +
	"while the others have a quorum; " +
	"keep the directory, which holds its copy of the jobs, accounts and history; " +
	"if no other controller has the state, restore a backup with \"muster restore\""

// recover replays the entries in the segments into the backing store.
func (l *Log) recover(id uint64) error {
	list, err := l.readSegments(id)
	if err != nil {
		return fmt.Errorf("%w%s", err, DamageHint)
	}
	if len(list) == 0 {
		return nil
	}
	if err := l.backing.StoreLogs(list); err != nil {
		return err
	}
	return l.switchSegment(true)
}

// readSegments returns all entries that may be missing from the backing store, and makes the most
// recently written segment the active one.
func (l *Log) readSegments(id uint64) ([]*raft.Log, error) {
	var data [2][]byte
	var valid [2]bool
	for i, s := range l.segments {
		var err error
		if data[i], valid[i], err = s.load(); err != nil {
			return nil, err
		}
		if valid[i] && s.header.id != id {
			return nil, fmt.Errorf("segment %d belongs to another log", i)
		}
	}
	if !valid[0] && !valid[1] {
		return nil, fmt.Errorf("each of the two segments %w", errDamaged)
	}
	l.active = 0
	if !valid[0] || valid[1] && l.segments[1].header.generation > l.segments[0].header.generation {
		l.active = 1
	}
	newest := l.segments[l.active]
	previous := l.segments[1-l.active]
	logs, err := newest.readRecords(data[l.active])
	if err != nil || newest.header.flushed {
		return logs, err
	}
	if !valid[1-l.active] {
		previous.reconstructHeader(data[1-l.active], id, newest.header.generation-1)
	}
	older, err := previous.readRecords(data[1-l.active])
	if err != nil {
		return nil, err
	}
	if previous.next != newest.header.first {
		return nil, fmt.Errorf("segment %d %w at its end", 1-l.active, errDamaged)
	}
	return slices.Concat(older, logs), nil
}
