package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"muster/internal/durable"
	"muster/job"
	"muster/state"
)

// packBytes is the size at which a pack is closed and the next one begun.
const packBytes = 64 << 20

// A pack holds records, one after the other. One is a blob behind its name,
//
//	packMagic, length of the blob, hash, the blob
//
// or a raft entry as it came, behind the names of blobs in it: the leader has compressed it for all.
//
//	entryMagic, length of the entry, count of the hashes, the hashes, the entry
//
// Numbers have 4 bytes, big endian.
const (
	packMagic   uint32 = 0x4d504b31
	entryMagic  uint32 = 0x4d504b32
	headerBytes        = 8 + hashBytes // of a blob's record; no entry's is shorter in all
	entryHead          = 12
	hashBytes          = 16 // of a job.Hash
)

// place is where a blob is.
type place struct {
	pack   *pack
	offset int64
	size   uint32 // of what is there
	blobs  uint32 // 0: it is the blob; else it is an entry, with so many blobs that are found there
}

// share is how many bytes of its pack a blob takes.
func (at place) share() int64 { return int64(at.size / max(1, at.blobs)) }

// keptBuffer bounds what a pack keeps in memory between two writes.
const keptBuffer = 1 << 20

// writeStep is how much of a pack goes to the disk at a time. The sync before a snapshot would
// have the disk busy with all of a pack otherwise, and changes wait for the disk.
const writeStep = 1 << 20

// pack is one file of blobs, one after the other, each behind its header.
type pack struct {
	number uint64
	path   string
	file   *os.File
	size   int64 // end of the last whole record
	live   int64 // bytes of blobs that are in use
	dirty  bool  // written to since the last sync
	begun  int64 // up to where the system was told to write to the disk
	buf    []byte
}

func packPath(dir string, number uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%010d.pack", number))
}

// openPacks opens all packs of a directory, which it makes if need be, by number.
func openPacks(dir string) ([]*pack, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	names, err := filepath.Glob(filepath.Join(dir, "*.pack")) // sorted
	if err != nil {
		return nil, err
	}
	var list []*pack
	for _, path := range names {
		var number uint64
		if _, err := fmt.Sscanf(filepath.Base(path), "%d.pack", &number); err != nil {
			return nil, fmt.Errorf("%s is no pack: remove it", path)
		}
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		list = append(list, &pack{number: number, path: path, file: f})
	}
	return list, nil
}

func createPack(dir string, number uint64) (*pack, error) {
	path := packPath(dir, number)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return &pack{number: number, path: path, file: f, dirty: true}, nil
}

// scan finds the blobs of a pack. It ends at the first record that is not whole,
// which a crash left, and the pack goes on from there. What was behind it is in
// the raft log, or at other controllers.
func (p *pack) scan(found func(h job.Hash, at place)) error {
	info, err := p.file.Stat()
	if err != nil {
		return err
	}
	for {
		hashes, at, err := p.record(info.Size())
		if err != nil || len(hashes) == 0 {
			return err
		}
		for _, h := range hashes {
			found(h, at)
		}
		p.size = at.offset + int64(at.size)
	}
}

// record reads the head of the record at the end of what was scanned; there are no hashes if none
// is whole up to the end of the file.
func (p *pack) record(end int64) (hashes []job.Hash, at place, err error) {
	var head [headerBytes]byte
	if _, err := p.file.ReadAt(head[:], p.size); errors.Is(err, io.EOF) {
		return nil, at, nil
	} else if err != nil {
		return nil, at, err
	}
	at = place{pack: p, size: binary.BigEndian.Uint32(head[4:])}
	names := head[8:]
	switch binary.BigEndian.Uint32(head[:]) {
	case packMagic:
		at.offset = p.size + headerBytes
	case entryMagic:
		at.blobs = binary.BigEndian.Uint32(head[8:])
		at.offset = p.size + entryHead + int64(at.blobs)*hashBytes
	default:
		return nil, at, nil
	}
	if at.offset+int64(at.size) > end {
		return nil, at, nil
	}
	if at.blobs > 0 {
		names = make([]byte, int(at.blobs)*hashBytes)
		if _, err := p.file.ReadAt(names, p.size+entryHead); err != nil {
			return nil, at, err
		}
	}
	for name := range slices.Chunk(names, hashBytes) {
		hashes = append(hashes, job.Hash(name))
	}
	return hashes, at, nil
}

// append writes blobs behind the last record, all with one write, and returns where each is. Where
// that is less, the raft entry that has them is written in their place.
func (p *pack) append(entry []byte, list []state.Blob) ([]place, error) {
	size := 0
	for _, b := range list {
		size += len(b.Data)
	}
	if 0 < len(entry) && len(entry) < size {
		return p.appendEntry(entry, list)
	}
	records := p.buf[:0]
	places := make([]place, len(list))
	for i, b := range list {
		records = binary.BigEndian.AppendUint32(records, packMagic)
		records = binary.BigEndian.AppendUint32(records, uint32(len(b.Data)))
		records = append(records, b.Hash[:]...)
		places[i] = place{pack: p, offset: p.size + int64(len(records)), size: uint32(len(b.Data))}
		records = append(records, b.Data...)
	}
	return places, p.write(records)
}

func (p *pack) appendEntry(entry []byte, list []state.Blob) ([]place, error) {
	records := binary.BigEndian.AppendUint32(p.buf[:0], entryMagic)
	records = binary.BigEndian.AppendUint32(records, uint32(len(entry)))
	records = binary.BigEndian.AppendUint32(records, uint32(len(list)))
	for _, b := range list {
		records = append(records, b.Hash[:]...)
	}
	at := place{pack: p, offset: p.size + int64(len(records)), size: uint32(len(entry)), blobs: uint32(len(list))}
	return slices.Repeat([]place{at}, len(list)), p.write(append(records, entry...))
}

// write writes records, whose memory is kept for the next ones, behind the last.
func (p *pack) write(records []byte) error {
	p.buf = records
	if cap(records) > keptBuffer {
		p.buf = nil
	}
	if _, err := p.file.WriteAt(records, p.size); err != nil {
		return err
	}
	p.size += int64(len(records))
	p.dirty = true
	if p.size-p.begun >= writeStep {
		durable.Start(p.file, p.begun, p.size-p.begun)
		p.begun = p.size
	}
	return nil
}

// read reads what is at a place.
func (at place) read() ([]byte, error) {
	data := make([]byte, at.size)
	_, err := at.pack.file.ReadAt(data, at.offset)
	return data, err
}

func (p *pack) remove() error {
	return errors.Join(p.file.Close(), os.Remove(p.path))
}
