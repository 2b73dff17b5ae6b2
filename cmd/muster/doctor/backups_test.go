package doctor

import (
	"testing"
	"time"

	"muster/api"
	"muster/job"
)

func TestBackups_WarnsOnlyOfNeglect(t *testing.T) {
	now := job.NewTime(time.Now())
	daysAgo := func(n time.Duration) job.Time { return now.Add(-n * 24 * time.Hour) }
	for _, c := range []struct {
		name, address string
		since         job.Time
		hasBackup     bool
		want          string
	}{
		{"a recent backup", "c1:6817", daysAgo(2), true, ""},
		{"backups have stopped", "c1:6817", daysAgo(4), true, "the last backup is 4 days old"},
		{"a new cluster", "c1:6817", daysAgo(2), false, ""},
		{"never backed up", "c1:6817", daysAgo(9), false, "no backup has been taken for at least 9 days"},
		{"an unfinished upgrade", "c1:6817", 0, false, ""},
		{"a development cluster", "127.0.0.1:40000", daysAgo(9), false, ""},
	} {
		var r Report
		judgeBackups(&r, &api.PingReply{Controllers: []api.ControllerRecord{{Address: c.address}}, NoBackupSince: c.since, HasBackup: c.hasBackup}, now)
		got := ""
		for _, f := range r.Findings {
			got += f.Problem
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
