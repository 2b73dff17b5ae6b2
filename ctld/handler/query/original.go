package query

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/internal/taskset"
	"muster/job"
	"muster/state"
)

// getOriginal describes the submission of a job of any age to its owner or an operator.
func getOriginal(ctx context.Context, core service.Core, r *service.Request, q *api.OriginalRequest) (*api.Original, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	reader := readmodel.NewJobs(core, snap, 0)
	visibility := r.Visibility(snap, "jobs")
	records, err := reader.Attempts(ctx, q.Job, visibility)
	if err == nil && records[0].Het.Offset > 0 {
		records, err = reader.Attempts(ctx, api.JobRef{ID: records[0].Het.Leader}, visibility)
	}
	if err != nil {
		return nil, err
	}
	records = readmodel.LatestAttempts(records)
	j := records[0]
	original := &api.Original{Job: j.ID.String(), IsOwn: r.OwnsJob(j), Array: j.Array}
	if !r.IsOwnerOrOperator(snap, j) {
		return nil, api.Errorf(api.ErrDenied, "only the owner of job %d and operators may read its script", q.Job.ID)
	}
	original.Request = readmodel.VisibleRequest(j.Request, r.AccessTo(snap, j.Owner.UID, j.Owner.User))
	original.WasUpdated = slices.ContainsFunc(records, func(j *job.Job) bool { return j.Revision > 0 })
	original.Array.Pending = nil
	switch {
	case q.Job.HasTask:
		original.Array.Task = q.Job.Task
	case j.Array.JobID == q.Job.ID:
		original.Array.Task = job.NoTask
		original.Job = q.Job.ID.String()
	}
	if j.Array.JobID != 0 && original.Array.Task != job.NoTask {
		original.Job = fmt.Sprintf("%d_%d", j.Array.JobID, original.Array.Task)
	}

	if original.Script, _, err = readStoredBlob(ctx, core, j.Request.Batch.Script); err != nil {
		return nil, err
	}
	environment, isLost, err := readStoredBlob(ctx, core, j.Request.Batch.Environment)
	if err != nil {
		return nil, err
	}
	if len(environment) > 0 && !keepsEnvironment(snap, core.Now(), records...) {
		environment, isLost = nil, true
	}
	original.LacksEnvironment = isLost
	original.SilentNodes, original.SilentTasks = findUnfenced(snap, records)
	if !q.ForRerun || !original.IsOwn {
		return original, nil
	}
	original.Environment = environment
	if original.Terms, err = rerunTerms(ctx, core, snap, r, j, q.IsPlanned); err != nil {
		return nil, err
	}
	var all, failed []*taskset.Set
	for _, task := range records {
		if task.Array.JobID == 0 {
			continue
		}
		all = append(all, task.Tasks())
		switch {
		case task.HasFailed():
			failed = append(failed, task.Tasks())
		case !task.State.HasEnded() || task.IsRequeuing():
			original.Unfinished += uint32(task.TaskCount())
		}
	}
	original.Tasks = taskset.Union(all...)
	original.Failed = taskset.Union(failed...)
	return original, nil
}

// findUnfenced returns a host list with a node for each record that may still be running after its end, and those records' array tasks.
func findUnfenced(snap *state.Snapshot, records []*job.Job) (string, *taskset.Set) {
	var nodes []string
	var tasks []*taskset.Set
	for _, j := range records {
		if name := snap.UnfencedNode(j); name != "" {
			nodes = append(nodes, name)
			if j.Array.JobID != 0 {
				tasks = append(tasks, j.Tasks())
			}
		}
	}
	if len(nodes) == 0 {
		return "", nil
	}
	slices.Sort(nodes)
	return hostlist.Compress(slices.Compact(nodes)), taskset.Union(tasks...)
}

// keepsEnvironment reports whether the environment that the records share may still be read. Each controller deletes its
// copy somewhat later.
func keepsEnvironment(snap *state.Snapshot, now job.Time, records ...*job.Job) bool {
	return slices.ContainsFunc(records, func(j *job.Job) bool {
		return !j.IsTerminal() || snap.Cluster().Access.KeepsEnvironment(j.Times.End, now)
	})
}

// readStoredBlob returns a script or an environment. isLost is set if no controller that answers has it.
func readStoredBlob(ctx context.Context, core service.Core, h job.Hash) (data []byte, isLost bool, err error) {
	if h == (job.Hash{}) {
		return nil, false, nil
	}
	data, err = core.Blob(ctx, h)
	if errors.Is(err, fs.ErrNotExist) && ctx.Err() == nil {
		return nil, true, nil
	}
	return data, false, err
}
