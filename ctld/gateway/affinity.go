package gateway

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"time"

	"muster/job"
)

// pinLifetime is how long a caller keeps its replica without a request.
const pinLifetime = time.Hour

// pinKey identifies a caller of a service: a user, with any token or browser, or a key.
type pinKey struct {
	label string
	uid   uint32
	key   [32]byte
}

// pin records the replica that got a caller's last request.
type pin struct {
	job    job.ID
	usedAt time.Time
}

// preferenceLocked returns the order in which a caller takes replicas. Its pin comes first, so that a new replica takes
// no caller away. The rest follow by rendezvous hashing, on which gateways agree without sharing state.
func (t *table) preferenceLocked(key pinKey, now time.Time) func(a, b *replica) int {
	if now.Sub(t.sweptAt) >= time.Minute {
		t.sweptAt = now
		maps.DeleteFunc(t.pins, func(_ pinKey, p pin) bool { return now.Sub(p.usedAt) >= pinLifetime })
	}
	pinned := t.pins[key].job
	rank := func(r *replica) uint64 {
		if r.spec.Job == pinned {
			return 0
		}
		sum := sha256.Sum256(binary.BigEndian.AppendUint64(key.key[:], uint64(key.uid)<<32|uint64(r.spec.Job)))
		return binary.BigEndian.Uint64(sum[:])
	}
	return func(a, b *replica) int { return cmp.Compare(rank(a), rank(b)) }
}
