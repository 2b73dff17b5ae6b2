package store

import (
	"testing"
	"time"
)

func TestSnapshotIsDueForALargeLogOrAnOldOneThatIsSlowToReplay(t *testing.T) {
	timing := Timing{SnapshotBytes: 1 << 30, SnapshotCommands: 1_000_000}
	for name, c := range map[string]struct {
		log  logStats
		age  time.Duration
		want bool
	}{
		"many bytes":      {logStats{bytes: 1 << 30}, 0, true},
		"many commands":   {logStats{commands: 1_000_000}, 0, true},
		"long and old":    {logStats{commands: minReplay}, maxLogAge, true},
		"long and recent": {logStats{commands: minReplay}, maxLogAge - time.Second, false},
		"short and old":   {logStats{commands: minReplay - 1}, 24 * time.Hour, false},
	} {
		if got := timing.isSnapshotDue(c.log, c.age); got != c.want {
			t.Errorf("%s: due is %v, want %v", name, got, c.want)
		}
	}
}
