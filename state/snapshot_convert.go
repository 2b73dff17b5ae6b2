package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Converter rewrites the encoded records of a snapshot file while it is read, in the order of the file: the cluster,
// the nodes, the partitions, the trust record and the jobs. A method returns its argument to keep the record. A job is
// encoded without its owner and request.
type Converter interface {
	Cluster(record []byte) ([]byte, error)
	Node(record []byte) ([]byte, error)
	Partition(record []byte) ([]byte, error)
	Trust(record []byte) ([]byte, error)
	Job(record []byte) ([]byte, error)
}

// convert passes the records of a section through the converter.
func (s *restorer) convert(next *section) error {
	converted := make([]byte, 0, len(next.bytes))
	err := next.forEachRecord(func(table byte, record []byte) error {
		keys, body, err := s.convertRecord(table, record)
		converted = binary.AppendUvarint(append(converted, table), uint64(len(keys)+len(body)))
		converted = append(append(converted, keys...), body...)
		return err
	})
	if err == nil && !bytes.Equal(converted, next.bytes) {
		s.isConverted = true
		next.bytes = converted
	}
	return err
}

// convertRecord returns the numbers that precede the message in a record, and the converted message.
func (s *restorer) convertRecord(table byte, record []byte) (keys, body []byte, err error) {
	var convert func([]byte) ([]byte, error)
	var keyCount int
	switch table {
	case tableCluster:
		convert = s.converter.Cluster
	case tableNodes:
		convert = s.converter.Node
	case tablePartitions:
		convert = s.converter.Partition
	case tableTrust:
		convert = s.converter.Trust
	case tableJobs:
		convert, keyCount = s.converter.Job, 2
	case tableOutbox:
		convert, keyCount = s.converter.Job, 3
	default:
		return nil, record, nil
	}
	at := 0
	for range keyCount { // see putJob
		_, size := binary.Uvarint(record[at:])
		if size <= 0 {
			return nil, nil, fmt.Errorf("%w: truncated job record", ErrCorruptSnapshot)
		}
		at += size
	}
	body, err = convert(record[at:])
	return record[:at], body, err
}
