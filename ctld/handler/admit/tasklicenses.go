package admit

import (
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm/opt"
)

// taskLicenses returns the licenses that all of a job's tasks request with --tres-per-task.
func taskLicenses(req *job.Request) (string, error) {
	list, err := opt.TaskLicenses(req.GRES.TaskText, req.Size.TasksOn(max(1, req.Size.MinNodes)))
	if err != nil {
		return "", api.Reject(api.ErrInvalid, api.CodeLicense).WithCause(err)
	}
	return list, nil
}

// addTaskLicenses appends the licenses of the tasks to those of the job, which is how Slurm shows them.
func addTaskLicenses(req *job.Request) error {
	list, err := taskLicenses(req)
	if list != "" {
		req.Licenses = strings.TrimPrefix(req.Licenses+","+list, ",")
	}
	return err
}

// removeTaskLicenses undoes addTaskLicenses, so that an update can change either part.
func removeTaskLicenses(req *job.Request) {
	if list, err := taskLicenses(req); err == nil && list != "" {
		req.Licenses = strings.TrimPrefix(strings.TrimSuffix(","+req.Licenses, ","+list), ",")
	}
}
