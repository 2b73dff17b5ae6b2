package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"muster/internal/atomicfile"
	"muster/job"
	"muster/state"
)

// packBytes is the size at which a new pack is started.
const packBytes = 64 << 20

// A pack is a sequence of records. A record is either a single blob,
//
//	packMagic, blob length, hash, blob
//
// or a whole Raft entry, as compressed by the leader, with the hashes of its blobs:
//
//	entryMagic, entry length, hash count, hashes, entry
//
// Numbers are 4 bytes, big-endian.
const (
	packMagic        uint32 = 0x4d504b31
	entryMagic       uint32 = 0x4d504b32
	headerBytes             = 8 + hashBytes // blob record header; no entry record is shorter
	entryHeaderBytes        = 12
	hashBytes               = 16 // size of a job.Hash
)

// location is the position of a blob in a pack.
type location struct {
	pack   *pack
	offset int64
	size   uint32 // size of the stored blob or entry
	blobs  uint32 // 0 for a plain blob, else the number of blobs in the stored entry
}

// liveBytes returns the blob's share of its record's size.
func (loc location) liveBytes() int64 { return int64(loc.size / max(1, loc.blobs)) }

// maxRetainedBuffer is the largest buffer that is kept for reuse.
const maxRetainedBuffer = 1 << 20

// writebackBytes is how much data accumulates before writeback is started. Otherwise the sync
// before a snapshot would write a whole pack at once and stall commits.
const writebackBytes = 1 << 20

// pack is one append-only file of blob records.
type pack struct {
	number          uint64
	path            string
	file            *os.File
	size            int64 // end of the last complete record
	live            int64 // bytes of live blobs
	dirty           bool  // modified since the last sync
	hasSecrets      bool  // it still holds the bytes of an expired environment
	writebackOffset int64 // offset up to which writeback was started
	buf             []byte
}

func packPath(dir string, number uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%010d.pack", number))
}

// openPacks opens all packs in dir in ascending order, creating dir if necessary.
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
			return nil, fmt.Errorf("%s is not a valid pack file name; remove the file", path)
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

// scan calls found for each blob in the pack. It stops at the first incomplete record, left by a
// crash, and later appends overwrite it. Anything after it is still in the Raft log or on other
// controllers.
func (p *pack) scan(found func(h job.Hash, loc location)) error {
	info, err := p.file.Stat()
	if err != nil {
		return err
	}
	for {
		hashes, loc, err := p.nextRecord(info.Size())
		if err != nil || len(hashes) == 0 {
			return err
		}
		for _, h := range hashes {
			found(h, loc)
		}
		p.size = loc.offset + int64(loc.size)
	}
}

// nextRecord reads the header of the record at p.size. It returns no hashes if there is no
// complete record before end.
func (p *pack) nextRecord(end int64) (hashes []job.Hash, loc location, err error) {
	var head [headerBytes]byte
	if _, err := p.file.ReadAt(head[:], p.size); errors.Is(err, io.EOF) {
		return nil, loc, nil
	} else if err != nil {
		return nil, loc, err
	}
	loc = location{pack: p, size: binary.BigEndian.Uint32(head[4:])}
	names := head[8:]
	switch binary.BigEndian.Uint32(head[:]) {
	case packMagic:
		loc.offset = p.size + headerBytes
	case entryMagic:
		loc.blobs = binary.BigEndian.Uint32(head[8:])
		loc.offset = p.size + entryHeaderBytes + int64(loc.blobs)*hashBytes
	default:
		return nil, loc, nil
	}
	if loc.offset+int64(loc.size) > end {
		return nil, loc, nil
	}
	if loc.blobs > 0 {
		names = make([]byte, int(loc.blobs)*hashBytes)
		if _, err := p.file.ReadAt(names, p.size+entryHeaderBytes); err != nil {
			return nil, loc, err
		}
	}
	for name := range slices.Chunk(names, hashBytes) {
		hashes = append(hashes, job.Hash(name))
	}
	return hashes, loc, nil
}

// append writes blobs with a single write and returns their locations. It stores the Raft entry
// that contains them instead if that is smaller.
func (p *pack) append(entry []byte, list []state.Blob) ([]location, error) {
	size := 0
	for _, b := range list {
		size += len(b.Data)
	}
	if 0 < len(entry) && len(entry) < size {
		return p.appendEntry(entry, list)
	}
	records := p.buf[:0]
	locs := make([]location, len(list))
	for i, b := range list {
		records = binary.BigEndian.AppendUint32(records, packMagic)
		records = binary.BigEndian.AppendUint32(records, uint32(len(b.Data)))
		records = append(records, b.Hash[:]...)
		locs[i] = location{pack: p, offset: p.size + int64(len(records)), size: uint32(len(b.Data))}
		records = append(records, b.Data...)
	}
	return locs, p.write(records)
}

func (p *pack) appendEntry(entry []byte, list []state.Blob) ([]location, error) {
	records := binary.BigEndian.AppendUint32(p.buf[:0], entryMagic)
	records = binary.BigEndian.AppendUint32(records, uint32(len(entry)))
	records = binary.BigEndian.AppendUint32(records, uint32(len(list)))
	for _, b := range list {
		records = append(records, b.Hash[:]...)
	}
	loc := location{pack: p, offset: p.size + int64(len(records)), size: uint32(len(entry)), blobs: uint32(len(list))}
	return slices.Repeat([]location{loc}, len(list)), p.write(append(records, entry...))
}

// write appends records to the file and keeps their buffer for reuse.
func (p *pack) write(records []byte) error {
	p.buf = records
	if cap(records) > maxRetainedBuffer {
		p.buf = nil
	}
	if _, err := p.file.WriteAt(records, p.size); err != nil {
		// After a shorter record, scan would take the rest of a user's script for further records.
		return errors.Join(err, p.file.Truncate(p.size))
	}
	p.size += int64(len(records))
	p.dirty = true
	if p.size-p.writebackOffset >= writebackBytes {
		atomicfile.StartWriteback(p.file, p.writebackOffset, p.size-p.writebackOffset)
		p.writebackOffset = p.size
	}
	return nil
}

// read returns the bytes stored at the location.
func (loc location) read() ([]byte, error) {
	data := make([]byte, loc.size)
	_, err := loc.pack.file.ReadAt(data, loc.offset)
	return data, err
}

func (p *pack) remove() error {
	return errors.Join(p.file.Close(), os.Remove(p.path))
}
