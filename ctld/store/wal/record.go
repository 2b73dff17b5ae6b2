package wal

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// A record holds the entries of one StoreLogs call: a header of recordHeaderSize bytes, then the
// entries, zero-padded to a multiple of align. All numbers are little-endian.
//
//	0   magic, 4 bytes
//	4   checksum of the log ID and the rest of the record, 4 bytes
//	8   segment generation, 8 bytes
//	16  record sequence number, 8 bytes
//	24  total length of the entries, 4 bytes
//	28  number of entries, 4 bytes
//
// An entry consists of index, term, append time (Unix nanoseconds, or 0), type, data length,
// extensions length, data and extensions.
const (
	recordMagic      = 0x4c57534d
	recordHeaderSize = 32
	entryHeaderSize  = 8 + 8 + 8 + 1 + 4 + 4
	align            = 8
)

// crcTable returns the CRC-32C table, which CPUs accelerate in hardware.
func crcTable() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// checksum returns the CRC of data, seeded with the log ID. The secret ID prevents user-supplied
// bytes from passing as a record.
func checksum(id uint64, data []byte) uint32 {
	seed := binary.LittleEndian.AppendUint64(nil, id)
	return crc32.Update(crc32.Checksum(seed, crcTable()), crcTable(), data)
}

// recordSize returns the size in bytes of a record that holds logs.
func recordSize(logs []*raft.Log) int {
	n := recordHeaderSize
	for _, l := range logs {
		n += entryHeaderSize + len(l.Data) + len(l.Extensions)
	}
	return (n + align - 1) / align * align
}

// appendRecord encodes a record into buf, which must be empty.
func appendRecord(buf []byte, id, generation, number uint64, logs []*raft.Log) []byte {
	buf = append(buf, make([]byte, recordHeaderSize)...)
	for _, l := range logs {
		buf = appendEntry(buf, l)
	}
	le := binary.LittleEndian
	le.PutUint32(buf, recordMagic)
	le.PutUint64(buf[8:], generation)
	le.PutUint64(buf[16:], number)
	le.PutUint32(buf[24:], uint32(len(buf)-recordHeaderSize))
	le.PutUint32(buf[28:], uint32(len(logs)))
	le.PutUint32(buf[4:], checksum(id, buf[8:]))
	for len(buf)%align != 0 {
		buf = append(buf, 0)
	}
	return buf
}

func appendEntry(buf []byte, l *raft.Log) []byte {
	le := binary.LittleEndian
	var at int64
	if !l.AppendedAt.IsZero() {
		at = l.AppendedAt.UnixNano()
	}
	buf = le.AppendUint64(buf, l.Index)
	buf = le.AppendUint64(buf, l.Term)
	buf = le.AppendUint64(buf, uint64(at))
	buf = append(buf, byte(l.Type))
	buf = le.AppendUint32(buf, uint32(len(l.Data)))
	buf = le.AppendUint32(buf, uint32(len(l.Extensions)))
	buf = append(buf, l.Data...)
	return append(buf, l.Extensions...)
}

// record is a decoded record.
type record struct {
	number uint64
	size   int // bytes, including padding
	logs   []*raft.Log
}

// readRecord decodes the record at the start of data. It returns false if there is no intact
// record of this log and generation.
func readRecord(data []byte, id, generation uint64) (record, bool) {
	le := binary.LittleEndian
	if len(data) < recordHeaderSize || le.Uint32(data) != recordMagic || le.Uint64(data[8:]) != generation {
		return record{}, false
	}
	length := uint64(le.Uint32(data[24:]))
	if length > uint64(len(data)-recordHeaderSize) {
		return record{}, false
	}
	end := recordHeaderSize + int(length)
	if checksum(id, data[8:end]) != le.Uint32(data[4:]) {
		return record{}, false
	}
	logs, ok := readEntries(data[recordHeaderSize:end], le.Uint32(data[28:]))
	return record{number: le.Uint64(data[16:]), size: (end + align - 1) / align * align, logs: logs}, ok
}

// readEntries decodes the entries of a record. It returns false if they are malformed.
func readEntries(data []byte, count uint32) ([]*raft.Log, bool) {
	le := binary.LittleEndian
	var logs []*raft.Log
	for range count {
		if len(data) < entryHeaderSize {
			return nil, false
		}
		l := &raft.Log{Index: le.Uint64(data), Term: le.Uint64(data[8:]), Type: raft.LogType(data[24])}
		if at := int64(le.Uint64(data[16:])); at != 0 {
			l.AppendedAt = time.Unix(0, at).UTC()
		}
		n := uint64(le.Uint32(data[25:]))
		m := uint64(le.Uint32(data[29:]))
		data = data[entryHeaderSize:]
		if n+m > uint64(len(data)) {
			return nil, false
		}
		l.Data = clone(data[:n])
		l.Extensions = clone(data[n : n+m])
		data = data[n+m:]
		logs = append(logs, l)
	}
	return logs, len(data) == 0
}

// clone returns a copy of b, or nil if b is empty.
func clone(b []byte) []byte { return append([]byte(nil), b...) }
