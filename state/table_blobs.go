package state

import (
	"sync"

	"muster/job"
)

// blobCounts counts the distinct requests that refer to each blob. All snapshots share one
// instance, which reflects the last applied command. Versioning it per snapshot would cost as much
// as storing the rest of a submitted job, because its keys are uniformly distributed.
type blobCounts struct {
	mu   sync.RWMutex
	refs map[job.Hash]int32
}

// newBlobCounts returns empty counts with space for capacity blobs.
func newBlobCounts(capacity int) *blobCounts {
	return &blobCounts{refs: make(map[job.Hash]int32, capacity)}
}

// add adds delta to the counts of the request's script and environment blobs.
func (c *blobCounts) add(q *job.Request, delta int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range [...]job.Hash{q.Batch.Script, q.Batch.Environment} {
		if h == (job.Hash{}) {
			continue
		}
		if left := c.refs[h] + delta; left > 0 {
			c.refs[h] = left
		} else {
			delete(c.refs, h)
		}
	}
	if len(c.refs) == 0 {
		c.refs = map[job.Hash]int32{} // maps never shrink
	}
}

func (c *blobCounts) get(h job.Hash) int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return int(c.refs[h])
}
