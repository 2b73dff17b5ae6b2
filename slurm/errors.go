package slurm

// Slurm's error texts that have no api.Code. Programs parse them, so they must not change.
const (
	TextScriptMissing = "Batch script is missing"
	TextTooMany       = "Resource temporarily unavailable"
)

// TextCluster returns Slurm's error for a cluster list (-M) in which no cluster is known.
func TextCluster(list string) string {
	return "'" + list + "' can't be reached now, or it is an invalid entry for --cluster.  Use 'sacctmgr list clusters' to see available clusters."
}
