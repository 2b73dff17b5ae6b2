// Package tunnel opens an SSH connection into a running job through a step; see package api/remote. One step carries
// all sessions and forwarded connections of a command.
package tunnel

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"muster/api"
	"muster/api/remote"
	"muster/job"
	"muster/slurm"
)

// FindJob returns the caller's running job that has the ID in text.
func FindJob(client *api.Client, text string) (*api.JobRecord, error) {
	ref, err := slurm.ParseOneJobRef(text)
	if err != nil {
		return nil, err
	}
	query := &api.JobQuery{Fields: api.JobRequest | api.JobSteps, Jobs: []api.JobRef{ref}, AnyState: true}
	var list api.JobList
	if err := api.MethodJobs.Invoke(client, query, &list); err != nil {
		return nil, fmt.Errorf("find job %s: %w", text, err)
	}
	// The ID of a heterogeneous job stands for its first component.
	matched := map[job.ID]bool{}
	for i := range list.Jobs {
		matched[list.Jobs[i].ID] = true
	}
	isOther := func(r api.JobRecord) bool { return r.Het.Offset > 0 && matched[r.Het.Leader] }
	return selectJob(slices.DeleteFunc(list.Jobs, isOther), text, uint32(os.Getuid()))
}

// selectJob returns the only running job among those that match text.
func selectJob(matches []api.JobRecord, text string, uid uint32) (*api.JobRecord, error) {
	running := slices.DeleteFunc(slices.Clone(matches), func(r api.JobRecord) bool { return r.State != job.Running })
	switch {
	case len(matches) == 0:
		return nil, fmt.Errorf("you have no running job with the ID %s; squeue --me lists your jobs", text)
	case matches[0].Owner.UID != uid:
		return nil, fmt.Errorf("job %s belongs to another user; only its owner can connect to it", text)
	case len(running) == 0:
		return nil, fmt.Errorf("job %s is not running; see muster why %d", text, matches[0].ID)
	case len(running) == 1:
		return &running[0], nil
	}
	const maxListed = 20
	var ids []string
	for _, r := range running[:min(len(running), maxListed)] {
		ids = append(ids, displayID(&r))
	}
	if len(running) > maxListed {
		ids = append(ids, "...")
	}
	return nil, fmt.Errorf("%q matches %d running jobs; give one of their IDs: %s", text, len(running), strings.Join(ids, ", "))
}

// displayID returns the ID that selects only this job.
func displayID(r *api.JobRecord) string {
	if r.Array.JobID != 0 {
		return fmt.Sprintf("%d_%d", r.Array.JobID, r.Array.Task)
	}
	return r.ID.String()
}

// ContainerOf returns the name of a job's container: that of its batch script, or else of its oldest running step that
// has one.
func ContainerOf(r *api.JobRecord) (string, error) {
	options := r.Request.Container
	if options != nil && options.Name != "" {
		return options.Name, nil
	}
	if options != nil && options.Image != "" && !r.Request.Interactive {
		return fmt.Sprintf("%d.%d", r.ID, uint32(job.BatchStep)), nil
	}
	for _, step := range r.Steps {
		if step.IsActive() && step.Container != "" && step.Name != remote.Program {
			return fmt.Sprintf("%d.%d", r.ID, uint32(step.ID)), nil
		}
	}
	return "", fmt.Errorf("job %d runs no container image; omit --container, or give --container-name", r.ID)
}
