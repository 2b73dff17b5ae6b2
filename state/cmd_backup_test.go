package state

import "testing"

func TestBackups_CountFromTheUpgradeUntilOneIsRecorded(t *testing.T) {
	h := newHarness(t)
	created := h.m.Snapshot().Backups()
	if created.Since == 0 || created.IsTaken {
		t.Fatalf("a new cluster has %+v, want a time and no backup", created)
	}
	h.now += 60_000
	h.must(&RaiseVersion{To: 2})
	if got := h.m.Snapshot().Backups(); got != created {
		t.Errorf("a repeated upgrade has changed %+v to %+v", created, got)
	}
	h.must(&RecordBackup{})
	got := mustRestore(t, encodeSnapshot(t, h.m.Snapshot())).Snapshot().Backups()
	if !got.IsTaken || got.Since < created.Since+60_000 {
		t.Errorf("got %+v, want a backup a minute after %d", got, created.Since)
	}
}
