package state

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"

	"muster/internal/wire"
	"muster/job"
)

// Table numbers. They are part of the state hash and of the snapshot file format; never reuse one.
const (
	tableHeader byte = iota + 1
	tableCluster
	tableNodes
	tablePartitions
	tableReservations
	tableOwners
	tableRequests
	tableJobs
	tableOutbox
	tableAnswers
	tablePromises
	tableEnd
	tableBook
	tableMails
	tableCrontabs
	tableUsage
	tableConfigurations
	tableTrust
	tableSteps       // ended steps of a running job; written before the job
	tableEvents = 64 // accounting events in the outbox
	tableAudits = 65 // audit records in the outbox
	tableFixes  = 66 // history corrections in the outbox
)

// add adds the hash of a record to h, as 128-bit little-endian integers with wraparound. Addition
// is commutative, so the result does not depend on the order of changes.
func (h *Hash) add(s Hash) {
	lo, c := bits.Add64(binary.LittleEndian.Uint64(h[:8]), binary.LittleEndian.Uint64(s[:8]), 0)
	hi, _ := bits.Add64(binary.LittleEndian.Uint64(h[8:]), binary.LittleEndian.Uint64(s[8:]), c)
	binary.LittleEndian.PutUint64(h[:8], lo)
	binary.LittleEndian.PutUint64(h[8:], hi)
}

// sub removes the hash of a record from h.
func (h *Hash) sub(s Hash) {
	lo, c := bits.Sub64(binary.LittleEndian.Uint64(h[:8]), binary.LittleEndian.Uint64(s[:8]), 0)
	hi, _ := bits.Sub64(binary.LittleEndian.Uint64(h[8:]), binary.LittleEndian.Uint64(s[8:]), c)
	binary.LittleEndian.PutUint64(h[:8], lo)
	binary.LittleEndian.PutUint64(h[8:], hi)
}

// hasher computes record hashes. It reuses its buffers and is not safe for concurrent use.
type summer struct {
	coder wire.Coder
	buf   []byte
	job   job.Job
}

func (s *summer) start(table byte, k uint64) {
	s.buf = append(s.buf[:0], table)
	s.buf = binary.LittleEndian.AppendUint64(s.buf, k)
}

func (s *summer) done() Hash {
	full := sha256.Sum256(s.buf)
	return Hash(full[:16])
}

// hashRecord returns the hash of a record stored in table under key k.
func (s *summer) of(table byte, k uint64, m wire.Message) Hash {
	s.start(table, k)
	s.buf = s.coder.Append(s.buf, m)
	return s.done()
}

// hashJob returns the hash of a job row. The owner, the request and the ended steps contribute
// their own cached hashes, so they are not encoded again whenever a job changes.
func (s *summer) row(table byte, k uint64, r *jobRow) Hash {
	s.start(table, k)
	s.buf = s.appendCore(s.buf, &r.Job)
	return s.rowDone(r)
}

func (s *summer) rowDone(r *jobRow) Hash {
	s.buf = append(s.buf, r.owner.sum[:]...)
	s.buf = append(s.buf, r.request.sum[:]...)
	if r.ended != nil {
		s.buf = append(s.buf, r.ended.sum[:]...)
	}
	return s.done()
}

// appendJob appends the encoding of a job without its owner and request.
func (s *summer) appendCore(dst []byte, j *job.Job) []byte {
	s.job = *j
	s.job.Owner = nil
	s.job.Request = nil
	return s.coder.Append(dst, &s.job)
}
