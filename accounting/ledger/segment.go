package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/internal/atomicfile"
	"muster/internal/boltfile"
	"muster/internal/wire"
	"muster/job"
)

const (
	segmentSuffix  = ".ledger"
	tmpSegmentFile = "segment.new"
	segmentVersion = 6 // segment file format
)

// Segment buckets. Numbers in keys are big-endian so that keys sort numerically.
const (
	bucketMeta     = "meta"     // "meta" -> segmentMeta
	bucketRecord   = "record"   // record number -> encoded record
	bucketEnd      = "end"      // job index: end time, record number
	bucketJob      = "job"      // job index: job ID, submit time, record number
	bucketArray    = "array"    // job index: array job ID, record number
	bucketSLUID    = "sluid"    // SLUID of a job record -> job ID
	bucketUser     = "user"     // job index: UID, end time, record number
	bucketName     = "name"     // user name, zero byte, UID for each user in bucketUser
	bucketAudit    = "audit"    // numbers of audit records
	bucketHealth   = "health"   // numbers of health transitions
	bucketIncident = "incident" // numbers of incidents
)

func segmentTables() []string {
	return []string{bucketMeta, bucketRecord, bucketEnd, bucketPeriod, bucketJob, bucketArray, bucketSLUID, bucketUser, bucketName, bucketAudit, bucketHealth, bucketIncident, bucketCorrection}
}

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
	health     health
	sealed     atomic.Bool // no longer appended to

	mu   sync.Mutex
	meta segmentMeta // mirrors the value on disk

	dbMu   sync.RWMutex // guards db; readers hold it for the whole transaction
	db     *database    // nil if it is damaged
	warmed atomic.Bool  // already loaded into the page cache
}

func (l *Ledger) newSegment(month string) *segment {
	return &segment{dir: l.dir, month: month, health: health{onDamage: l.reportDamage}}
}

func (s *segment) path() string { return filepath.Join(s.dir, s.month+segmentSuffix) }

// endsBefore reports whether all records that the segment can hold have ended before t.
func (s *segment) endsBefore(t job.Time) bool {
	return t != 0 && s.month < t.Std().UTC().Format(monthFormat)
}

// view runs f in a read transaction.
func (s *segment) view(f func(*transaction) error) error {
	return s.withDatabase(func(db *database) error { return db.view(f) })
}

// withDatabase calls f with the segment's database, and marks the segment if f finds damage.
func (s *segment) withDatabase(f func(*database) error) error {
	s.dbMu.RLock()
	defer s.dbMu.RUnlock()
	if err := s.health.err(); err != nil {
		return err
	}
	return s.health.observe(s.path(), f(s.db))
}

// close closes the database if it is open.
func (s *segment) close() error {
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if s.db == nil {
		return nil
	}
	return s.db.close()
}

// open opens the segment's file and reads its metadata.
func (s *segment) open(writable bool) (err error) {
	s.sealed.Store(!writable)
	s.db, err = openDatabase(s.path(), bolt.Options{ReadOnly: !writable})
	if err == nil {
		err = s.db.view(func(tx *transaction) error {
			return wire.Decode(tx.table(bucketMeta).get([]byte(bucketMeta)), &s.meta)
		})
	}
	if err == nil {
		err = checkVersion(&s.meta)
	}
	if err != nil && !errors.Is(err, boltfile.ErrDamaged) {
		return fmt.Errorf("ledger %s: %w", s.path(), err)
	}
	return s.health.observe(s.path(), err)
}

func checkVersion(m *segmentMeta) error {
	if m.Version != segmentVersion {
		return fmt.Errorf("unsupported segment version %d, expected %d", m.Version, segmentVersion)
	}
	return nil
}

// create builds an empty segment under a temporary name and renames it, so that a crash never
// leaves a partial one.
func (s *segment) create(before uint64) error {
	path := filepath.Join(s.dir, tmpSegmentFile)
	err := createSegmentFile(path, &segmentMeta{Version: segmentVersion, Before: before, Last: before})
	if err == nil {
		err = os.Rename(path, s.path())
	}
	if err == nil {
		err = atomicfile.SyncDir(s.dir)
	}
	if err != nil {
		return fmt.Errorf("ledger segment %s: %w", s.month, err)
	}
	return s.open(true)
}

func createSegmentFile(path string, meta *segmentMeta) error {
	return createDatabase(path, segmentTables(), func(tx *transaction) { putMeta(tx, meta) })
}

func putMeta(tx *transaction, m *segmentMeta) {
	tx.table(bucketMeta).put([]byte(bucketMeta), wire.Encode(nil, m))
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
	err := s.withDatabase(func(db *database) error { return appendRecords(db, &meta, records) })
	if err != nil {
		return fmt.Errorf("ledger segment %s: records %d to %d: %w", s.month, records[0].Number, records[len(records)-1].Number, err)
	}
	s.mu.Lock()
	s.meta = meta
	s.mu.Unlock()
	return nil
}

// appendRecords appends records in one transaction and updates meta, both in memory and on disk.
func appendRecords(db *database, meta *segmentMeta, records []NumberedRecord) error {
	return db.update(func(tx *transaction) error {
		for _, index := range []string{bucketEnd, bucketPeriod, bucketJob, bucketArray, bucketSLUID} {
			tx.table(index).setFillPercent(0.8) // keys are nearly ascending
		}
		var value []byte
		for _, r := range records {
			key := uint64Key(r.Number)
			value = wire.Encode(value[:0], &r.Record)
			meta.Hash = chainHash(meta.Hash, key, value)
			meta.Last = r.Number
			putRecord(tx, &r.Record, key, value)
		}
		putMeta(tx, meta)
		return nil
	})
}

// putRecord writes a record and its index entries.
func putRecord(tx *transaction, r *accounting.Record, key, value []byte) {
	records := tx.table(bucketRecord)
	records.setFillPercent(0.95) // keys are strictly ascending
	records.put(key, value)
	switch {
	case r.Audit != nil:
		tx.table(bucketAudit).put(key, nil)
	case r.Health != nil:
		tx.table(bucketHealth).put(key, nil)
	case r.Incident != nil:
		tx.table(bucketIncident).put(key, nil)
	case r.Correction != nil:
		tx.table(bucketCorrection).put(key, nil)
	case r.Job != nil:
		indexJob(tx, r.Job, key)
	}
}

// indexJob adds the job record with the given key to the indexes.
func indexJob(tx *transaction, j *job.Job, key []byte) {
	end := append(uint64Key(uint64(j.Times.End)), key...)
	tx.table(bucketEnd).put(end, nil)
	uid := idKey(job.ID(j.Owner.UID))
	name := append(append([]byte(j.Owner.User), 0), uid...)
	if names := tx.table(bucketName); names.get(name) == nil {
		names.put(name, nil)
	}
	tx.table(bucketUser).put(append(uid, end...), nil)
	indexPeriod(tx, j, key)
	tx.table(bucketSLUID).put(uint64Key(j.RecordSLUID()), idKey(j.ID))
	if j.Array.JobID != 0 {
		tx.table(bucketArray).put(append(idKey(j.Array.JobID), key...), nil)
	}
}

// uint64Key encodes a number as a big-endian key.
func uint64Key(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// idKey encodes a job ID as a big-endian key prefix.
func idKey(n job.ID) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }
