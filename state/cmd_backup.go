package state

import (
	"muster/internal/wire"
	"muster/job"
)

// Backups says how long the cluster has been without a backup.
type Backups struct {
	// Since is the time of the last backup or, without one, when the cluster began to record them. It is 0 before that.
	Since   job.Time `wire:"1,since=2"`
	IsTaken bool     `wire:"2,since=2"` // Since is the time of a backup
}

// RecordBackup notes that a backup has been written and verified.
type RecordBackup struct{}

// Code implements wire.Message. The generator skips a struct without fields.
func (*RecordBackup) Code(*wire.Coder) {}

// Kind implements Command.
func (*RecordBackup) Kind() Kind { return KindRecordBackup }

func (*RecordBackup) apply(m *Machine) Result {
	m.work.counters.Backups = Backups{Since: m.work.now, IsTaken: true}
	return Result{}
}

// Backups returns what is known of the cluster's backups.
func (s *Snapshot) Backups() Backups { return s.counters.Backups }
