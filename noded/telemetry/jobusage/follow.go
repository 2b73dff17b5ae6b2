package jobusage

import (
	"context"
	"time"

	"muster/gres/gpumon"
	"muster/noded/telemetry"
)

// minGPUInterval bounds the work that a GPU monitor can cause by sampling too often. It leaves room for jitter.
const minGPUInterval = gpumon.MinInterval / 2

// Follow calls record, which is to call RecordGPUs, with each new GPU sample until ctx is canceled. It then
// saves the records.
func (r *Recorder) Follow(ctx context.Context, sampler *telemetry.Sampler, record func(*telemetry.Snapshot)) {
	defer r.Save()
	published := make(chan struct{}, 1)
	sampler.OnSnapshot(func(*telemetry.Snapshot) {
		select {
		case published <- struct{}{}:
		default: // the latest snapshot will be read
		}
	})
	var recorded time.Time
	for {
		select {
		case <-published:
		case <-ctx.Done():
			return
		}
		snapshot := sampler.Latest()
		if snapshot.GPUsAt.IsZero() || snapshot.GPUsAt.Sub(recorded) < minGPUInterval {
			continue
		}
		recorded = snapshot.GPUsAt
		record(snapshot)
	}
}
