package state

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"

	"muster/internal/wire"
	"muster/job"
)

// Hash is a 128-bit hash of a record or of the whole state. All replicas have the same state hash
// at the same Raft index.
type Hash [16]byte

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
	tableResults
	tablePromises
	tableEnd
	tableRegistry
	tableMails
	tableCrontabs
	tableUsage
	tableConfigurations
	tableTrust
	tableSteps             // ended steps of a running job; written before the job
	tableWakeups      = 32 // deferred reevaluations of dependencies
	tableBreaker      = 33 // the health policy's circuit breaker
	tableServices     = 34
	tableRollout      = 35 // since version 2
	tableIdleNotices  = 40 // since version 2
	tableDestinations = 41 // since version 2
	tableEndings      = 42 // since version 2
	tableEvents       = 64 // accounting events in the outbox
	tableAudits       = 65 // audit records in the outbox
	tableCorrections  = 66 // history corrections in the outbox
	tableTransitions  = 67 // health transitions in the outbox
	tableIncidents    = 68 // incidents in the outbox

	// These are stored but not hashed; see ring.
	tableEventLog = 76
	tableAlerts   = 77

	// These appear only in snapshot files; see snapshot_write.go.
	tableLargeOwners   = 80
	tableLargeRequests = 81
	tableOwnerHashes   = 82
	tableRequestHashes = 83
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
type hasher struct {
	coder   wire.Coder
	buf     []byte
	scratch job.Job
}

// begin starts a new hash with the table number and key of a record.
func (h *hasher) begin(table byte, k uint64) {
	h.buf = append(h.buf[:0], table)
	h.buf = binary.LittleEndian.AppendUint64(h.buf, k)
}

// finish returns the SHA-256 of the buffer, truncated to 128 bits.
func (h *hasher) finish() Hash {
	full := sha256.Sum256(h.buf)
	return Hash(full[:16])
}

// trim frees the buffer if an unusually large record has made it grow.
func (h *hasher) trim() {
	const maxRetainedBytes = 4 << 20
	if cap(h.buf) > maxRetainedBytes {
		*h = hasher{}
	}
}

// hashRecord returns the hash of a record stored in table under key k.
func (h *hasher) hashRecord(table byte, k uint64, m wire.Message) Hash {
	h.begin(table, k)
	h.buf = h.coder.Append(h.buf, m)
	return h.finish()
}

// hashAndSize returns the hash and the wire.Size of a record that has no key.
func (h *hasher) hashAndSize(table byte, m wire.Message) (Hash, int) {
	h.begin(table, 0)
	start := len(h.buf)
	h.buf = h.coder.Append(h.buf, m)
	return h.finish(), len(h.buf) - start + h.coder.Overhead()
}

// hashJob returns the hash of a job row. The owner, the request and the ended steps contribute
// their own cached hashes, so they are not encoded again whenever a job changes.
func (h *hasher) hashJob(table byte, k uint64, r *jobRow) Hash {
	h.begin(table, k)
	h.buf = h.appendJob(h.buf, &r.Job)
	return h.finishJob(r)
}

// finishJob completes the hash of a job whose encoding is in the buffer.
func (h *hasher) finishJob(r *jobRow) Hash {
	h.buf = append(h.buf, r.owner.hash[:]...)
	h.buf = append(h.buf, r.request.hash[:]...)
	if r.endedSteps != nil {
		h.buf = append(h.buf, r.endedSteps.hash[:]...)
	}
	return h.finish()
}

// appendJob appends the encoding of a job without its owner and request.
func (h *hasher) appendJob(dst []byte, j *job.Job) []byte {
	h.scratch = *j
	h.scratch.Owner = nil
	h.scratch.Request = nil
	return h.coder.Append(dst, &h.scratch)
}

// hashEncoded is like hashRecord for a record that is already encoded.
func (h *hasher) hashEncoded(table byte, k uint64, b []byte) Hash {
	h.begin(table, k)
	h.buf = append(h.buf, b...)
	return h.finish()
}
