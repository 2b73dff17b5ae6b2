package backup

import (
	"cmp"
	"maps"
	"slices"

	"muster/conf/settings"
	"muster/job"
)

// keptBlobs finds the scripts and environments of finished jobs that a controller may still keep. The leader's own blob
// store cannot tell: it lacks those from before it joined, and erases environments later than they expire.
type keptBlobs struct {
	access  settings.Access
	now     job.Time
	limit   int                 // on the number of blobs
	lastUse map[job.Hash]uint64 // number of the last record with each blob
}

// add notes the blobs of the job in a record. Numbers must ascend.
func (k *keptBlobs) add(number uint64, j *job.Job) {
	k.lastUse[j.Request.Batch.Script] = number
	if k.access.KeepsEnvironment(j.Times.End, k.now) {
		k.lastUse[j.Request.Batch.Environment] = number
	}
	delete(k.lastUse, job.Hash{})
	if len(k.lastUse) >= 2*k.limit {
		k.trim()
	}
}

// trim forgets the blobs beyond the limit. It returns the others oldest first, which is the order in which a restored
// controller deletes them.
func (k *keptBlobs) trim() []job.Hash {
	hashes := slices.SortedFunc(maps.Keys(k.lastUse), func(a, b job.Hash) int { return cmp.Compare(k.lastUse[a], k.lastUse[b]) })
	excess := max(len(hashes)-k.limit, 0)
	for _, h := range hashes[:excess] {
		delete(k.lastUse, h)
	}
	return hashes[excess:]
}
