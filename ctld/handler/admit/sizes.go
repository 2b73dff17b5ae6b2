package admit

import (
	"muster/api"
	"muster/job"
	"muster/state"
)

// setBlobs points b at a job's script and environment, replacing whatever the client sent. The
// sizes are charged to the user's quota.
func setBlobs(b *job.Batch, script, env state.Blob) {
	b.Script = script.Hash
	b.ScriptSize = uint32(len(script.Data))
	b.Environment = env.Hash
	b.EnvironmentSize = uint32(len(env.Data))
}

// checkSizes rejects admitted jobs that are too large or would take their owner over a quota.
func checkSizes(snap *state.Snapshot, jobs []state.NewJob) error {
	if err := snap.CheckJobSizes(jobs); err != nil {
		return api.Invalid(err.Error())
	}
	return checkTaskLookups(snap, jobs)
}

// maxTaskLookups bounds the array records that Apply may visit to find the tasks that one
// submission or crontab depends on. It searches the groups of an array linearly.
const maxTaskLookups = 4 << 20

// checkTaskLookups rejects jobs whose dependencies on array tasks would delay every controller.
func checkTaskLookups(snap *state.Snapshot, jobs []state.NewJob) error {
	lookups := 0
	for i := range jobs {
		for _, d := range jobs[i].Deps {
			if d.Task != job.NoTask {
				lookups += int(snap.ArrayCounts(d.On).Groups)
			}
		}
	}
	if lookups > maxTaskLookups {
		return api.Errorf(api.ErrInvalid, "the number of dependencies on array tasks, multiplied by the groups of tasks in their arrays, may be at most %d; depend on fewer tasks or on the whole array", maxTaskLookups)
	}
	return nil
}
