package backup

import (
	"slices"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/job"
)

func TestKeptBlobs_NewestWithoutExpiredEnvironments(t *testing.T) {
	now := job.NewTime(time.Unix(1e9, 0))
	k := &keptBlobs{access: settings.Access{KeepEnvironments: 60}, now: now, limit: 4, lastUse: map[job.Hash]uint64{}}
	var number uint64
	add := func(script, environment byte, age time.Duration) {
		j := &job.Job{Request: &job.Request{}}
		j.Request.Batch.Script = job.Hash{script}
		j.Request.Batch.Environment = job.Hash{environment}
		j.Times.End = now.Add(-age)
		number++
		k.add(number, j)
		if len(k.lastUse) > 2*k.limit {
			t.Fatalf("%d hashes are in memory", len(k.lastUse))
		}
	}
	for script := range byte(100) {
		add(script, 200, time.Hour)
	}
	add(0, 201, 59*time.Second)
	add(1, 202, time.Minute)
	if got, want := k.trim(), []job.Hash{{98}, {99}, {201}, {1}}; !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}
