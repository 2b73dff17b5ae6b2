package submit

import (
	"fmt"

	"muster/api"
	"muster/job"
	"muster/slurm/opt"
)

// AttachSnapshot gives a request the snapshot that the options of its components ask for, and describes a new one.
func (s *Submission) AttachSnapshot(request *api.SubmitRequest, jobs []*opt.Options, quiet bool) error {
	s.snapshots.Connect = s.In.Connect
	if err := s.snapshots.Attach(request, jobs, s.In.Env(job.SnapshotVariable)); err != nil || quiet {
		return err
	}
	if !jobs[0].Client.Parsable {
		for _, note := range s.snapshots.Notes {
			fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, note)
		}
	}
	for _, warning := range s.snapshots.Warnings {
		fmt.Fprintf(s.In.Stderr, "%s: warning: %s\n", s.In.Name, warning)
	}
	return nil
}

// CleanSnapshots removes old snapshots if that is due. The job has been submitted, so a failure is only a warning.
func (s *Submission) CleanSnapshots() {
	s.In.Stdout.Flush()
	if err := s.snapshots.Clean(); err != nil {
		fmt.Fprintf(s.In.Stderr, "%s: warning: %v\n", s.In.Name, err)
	}
}
