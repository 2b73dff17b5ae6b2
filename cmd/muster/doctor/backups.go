package doctor

import (
	"cmp"
	"net"
	"slices"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/loopback"
	"muster/job"
)

// maxBackupAge lets a nightly backup fail twice, and gives a new cluster time to set one up. The alert
// MusterBackupOverdue has the same rule.
const maxBackupAge = 3 * 24 * time.Hour

// judgeBackups reports an overdue backup. A cluster that only this host can reach is taken for a development cluster,
// which needs no backups, unless somebody has taken one.
func judgeBackups(r *Report, status *api.PingReply, now job.Time) {
	age := now.Sub(status.NoBackupSince)
	if status.NoBackupSince == 0 || age <= maxBackupAge {
		return
	}
	days := english.Count(int(age/(24*time.Hour)), "day")
	leader := cmp.Or(status.Leader(), r.Host)
	switch {
	case status.HasBackup:
		r.add(Warning, checkBackups, leader, "the last backup is "+days+" old",
			"Run muster backup as root on a controller, and find out why the nightly one has stopped.")
	case slices.ContainsFunc(status.Controllers, isOnNetwork):
		r.add(Warning, checkBackups, leader, "no backup has been taken for at least "+days,
			"Run muster backup as root on a controller every night, and copy the files to another machine.")
	}
}

func isOnNetwork(c api.ControllerRecord) bool {
	host, _, err := net.SplitHostPort(c.Address)
	return err != nil || !loopback.IsHost(host)
}
