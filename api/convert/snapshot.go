package convert

import (
	v1 "muster/api/v1"
	"muster/job"
)

// JobSnapshot converts a job's snapshot, which may be nil.
func JobSnapshot(s *job.Snapshot) *v1.JobSnapshot {
	if s == nil {
		return nil
	}
	return &v1.JobSnapshot{ID: s.ID, Directory: s.Root, Files: int(s.Files), Commit: s.Commit, HasEdits: s.HasEdits}
}
