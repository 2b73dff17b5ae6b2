package accounts

import (
	"fmt"
	"strings"

	"muster/cmd/slurm/cli"
)

// runArchive implements "sacctmgr archive". Every few minutes each controller compresses old
// months and purges expired records, as configured in cluster.toml, so a manual dump has nothing
// to do. A dump with options is rejected, because purged records would be gone from all
// controllers.
func runArchive(in *cli.Invocation, list []string) int {
	action := ""
	if len(list) > 0 {
		action = strings.ToLower(list[0])
	}
	switch {
	case action != "" && strings.HasPrefix("dump", action):
		if len(list) > 1 {
			in.Errorf("archive dump: %s is not supported: set when records are purged in cluster.toml ([limits] keep_jobs, keep_steps, keep_events and keep_usage)", list[1])
			return 1
		}
		return 0
	case action != "" && strings.HasPrefix("load", action):
		in.Errorf("archive load is not supported: the history is never archived; use muster migrate to load the history of a Slurm cluster")
		return 1
	}
	fmt.Fprintln(in.Stderr, "No valid entity in archive command\nInput line must include, \"Dump\", or \"load\"")
	return 1
}
