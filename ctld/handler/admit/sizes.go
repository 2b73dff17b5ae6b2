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
	return nil
}
