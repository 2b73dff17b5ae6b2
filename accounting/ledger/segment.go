package ledger

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/internal/durable"
	"muster/internal/wire"
	"muster/job"
)

const (
	segmentSuffix  = ".ledger"
	tmpSegmentFile = "segment.new"
	segmentVersion = 2 // segment file format
)

// Segment buckets. Numbers in keys are big-endian so that keys sort numerically.
const (
	bucketMeta   = "meta"   // "meta" -> segmentMeta
	bucketRecord = "record" // record number -> encoded record
	bucketEnd    = "end"    // job index: end time, record number
	bucketJob    = "job"    // job index: job ID, record number
	bucketArray  = "array"  // job index: array job ID, record number
	bucketUser   = "user"   // job index: UID, end time, record number
	bucketName   = "name"   // user name, zero byte, UID for each user in bucketUser
	bucketAudit  = "audit"  // numbers of audit records; created on first use
)

// segmentMeta is updated in the same transaction as the records.
type segmentMeta struct {
	Version uint32 `wire:"1"`
	Before  uint64 `wire:"2"` // number of the record preceding the segment
	Last    uint64 `wire:"3"` // number of the segment's last record
	// Hash is a hash chain over the records in key order. Each step covers the previous hash, the
	// key and the record.
	Hash [32]byte `wire:"4"`
	// Retention holds the cutoffs with which the segment was last purged.
	Retention accounting.Retention `wire:"5"`
}

// chainHash extends the hash chain by one record.
func chainHash(hash [32]byte, key, record []byte) [32]byte {
	h := sha256.New()
	h.Write(hash[:])
	h.Write(key)
	h.Write(record)
	return [32]byte(h.Sum(nil))
}

// segment holds the records of one month.
type segment struct {
	dir, month string

	mu   sync.Mutex
	meta segmentMeta // mirrors the value on disk

	dbMu         sync.RWMutex                 // guards db; readers hold it for the whole transaction
	db           *bolt.DB                     // nil if packed and not currently unpacked
	packed       atomic.Pointer[packedHeader] // nil if not packed
	recentlyRead atomic.Bool                  // read since the last EvictUnpacked
	warmed       atomic.Bool                  // already loaded into the page cache
}

func openSegment(dir, month string) (*segment, error) {
	path := filepath.Join(dir, month+segmentSuffix)
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: lockTimeout})
	if err != nil {
		return nil, fmt.Errorf("ledger %s: %w", path, err)
	}
	s := &segment{dir: dir, month: month, db: db}
	err = db.View(func(tx *bolt.Tx) error {
		b := tx.Bucket([]byte(bucketMeta))
		if b == nil {
			return fmt.Errorf("not a ledger segment")
		}
		if err := wire.Decode(b.Get([]byte(bucketMeta)), &s.meta); err != nil {
			return err
		}
		if s.meta.Version != segmentVersion {
			return fmt.Errorf("unsupported segment version %d, expected %d", s.meta.Version, segmentVersion)
		}
		return nil
	})
	if err != nil {
		db.Close()
		return nil, fmt.Errorf("ledger %s: %w", path, err)
	}
	return s, nil
}

// createSegment builds an empty segment under a temporary name and renames it, so that a crash
// never leaves a partial one.
func createSegment(dir, month string, before uint64) (*segment, error) {
	path := filepath.Join(dir, tmpSegmentFile)
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: lockTimeout})
	if err != nil {
		return nil, fmt.Errorf("ledger %s: %w", path, err)
	}
	err = initSegment(db, &segmentMeta{Version: segmentVersion, Before: before, Last: before})
	if closeErr := db.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(path, filepath.Join(dir, month+segmentSuffix))
	}
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("ledger segment %s: %w", month, err)
	}
	return openSegment(dir, month)
}

// initSegment creates the buckets and metadata of a segment.
func initSegment(db *bolt.DB, meta *segmentMeta) error {
	return db.Update(func(tx *bolt.Tx) error {
		for _, name := range []string{bucketMeta, bucketRecord, bucketEnd, bucketJob, bucketArray, bucketUser, bucketName} {
			if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
				return err
			}
		}
		return putMeta(tx, meta)
	})
}

func putMeta(tx *bolt.Tx, m *segmentMeta) error {
	return tx.Bucket([]byte(bucketMeta)).Put([]byte(bucketMeta), wire.Encode(nil, m))
}

// currentMeta returns a copy of the segment's metadata.
func (s *segment) currentMeta() segmentMeta {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.meta
}

// append writes records in one transaction.
func (s *segment) append(records []NumberedRecord) error {
	meta := s.currentMeta()
	err := s.db.Update(func(tx *bolt.Tx) error { return putRecords(tx, &meta, records) })
	if err != nil {
		return fmt.Errorf("ledger segment %s: records %d to %d: %w", s.month, records[0].Number, records[len(records)-1].Number, err)
	}
	s.mu.Lock()
	s.meta = meta
	s.mu.Unlock()
	return nil
}

// putRecords appends records and updates meta, both in memory and on disk.
func putRecords(tx *bolt.Tx, meta *segmentMeta, records []NumberedRecord) error {
	for _, r := range records {
		key := uint64Key(r.Number)
		value := wire.Encode(nil, &r.Record)
		meta.Hash = chainHash(meta.Hash, key, value)
		if err := putRecord(tx, &r.Record, key, value); err != nil {
			return err
		}
		meta.Last = r.Number
	}
	return putMeta(tx, meta)
}

// putRecord writes a record and its index entries.
func putRecord(tx *bolt.Tx, r *accounting.Record, key, value []byte) error {
	records := tx.Bucket([]byte(bucketRecord))
	records.FillPercent = 0.95 // keys are strictly ascending
	if err := records.Put(key, value); err != nil {
		return err
	}
	if r.Audit != nil || r.Correction != nil {
		bucket := bucketAudit
		if r.Correction != nil {
			bucket = bucketCorrection
		}
		b, err := tx.CreateBucketIfNotExists([]byte(bucket))
		if err != nil {
			return err
		}
		return b.Put(key, nil)
	}
	j := r.Job
	if j == nil {
		return nil
	}
	end := append(uint64Key(uint64(j.Times.End)), key...)
	if err := tx.Bucket([]byte(bucketEnd)).Put(end, nil); err != nil {
		return err
	}
	if err := putUser(tx, j.Owner, end); err != nil {
		return err
	}
	if err := tx.Bucket([]byte(bucketJob)).Put(append(idKey(j.ID), key...), nil); err != nil {
		return err
	}
	if j.Array.JobID == 0 {
		return nil
	}
	return tx.Bucket([]byte(bucketArray)).Put(append(idKey(j.Array.JobID), key...), nil)
}

// putUser adds a job record to the user index.
func putUser(tx *bolt.Tx, o *job.Owner, end []byte) error {
	uid := idKey(job.ID(o.UID))
	names := tx.Bucket([]byte(bucketName))
	name := append(append([]byte(o.User), 0), uid...)
	if k, _ := names.Cursor().Seek(name); !bytes.Equal(k, name) {
		if err := names.Put(name, nil); err != nil {
			return err
		}
	}
	return tx.Bucket([]byte(bucketUser)).Put(append(uid, end...), nil)
}

// uint64Key encodes a number as a big-endian key.
func uint64Key(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// idKey encodes a job ID as a big-endian key prefix.
func idKey(n job.ID) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }

// verify recomputes the hash chain and compares it with the stored one.
func (s *segment) verify() error {
	return s.view(func(tx *bolt.Tx) error {
		var meta segmentMeta
		if err := wire.Decode(tx.Bucket([]byte(bucketMeta)).Get([]byte(bucketMeta)), &meta); err != nil {
			return fmt.Errorf("ledger segment %s: %w", s.month, err)
		}
		var hash [32]byte
		count := uint64(0)
		err := tx.Bucket([]byte(bucketRecord)).ForEach(func(k, v []byte) error {
			hash = chainHash(hash, k, v)
			count++
			return nil
		})
		if err == nil && (hash != meta.Hash || count != meta.Last-meta.Before) {
			err = fmt.Errorf("checksum or record count mismatch (found %d records, expected %d); copy the file from another controller", count, meta.Last-meta.Before)
		}
		if err != nil {
			return fmt.Errorf("ledger segment %s: %w", s.month, err)
		}
		return nil
	})
}
