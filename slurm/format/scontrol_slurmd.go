package format

import (
	"cmp"
	"fmt"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// AppendDaemon appends a node's detected hardware and running steps in the format of scontrol show
// slurmd.
func AppendDaemon(dst []byte, x *Context, n *api.NodeRecord, steps []api.NodeStep) []byte {
	var active []string
	for _, s := range steps {
		name := decimal(uint64(s.Job))
		if s.Step != job.BatchStep {
			name += "." + slurm.StepName(s.Step)
		}
		active = append(active, name)
	}
	f := &n.Reported
	for _, line := range [][2]string{
		{"Active Steps", cmp.Or(strings.Join(active, ", "), "NONE")},
		{"Actual CPUs", decimal(f.CPUs)},
		{"Actual Boards", decimal(max(f.Boards, 1))},
		{"Actual sockets", decimal(f.Sockets)},
		{"Actual cores", decimal(f.CoresPerSocket)},
		{"Actual threads per core", decimal(f.ThreadsPerCore)},
		{"Actual real memory", decimal(f.MemoryMB) + " MB"},
		{"Actual temp disk space", decimal(f.TmpDiskMB) + " MB"},
		{"Boot time", formatTime(x, n.Started, "Unknown")}, // the daemon's start time
		{"Hostname", n.Name},
		{"Last slurmctld msg time", formatTime(x, n.LastSeen, "NONE")},
		{"Version", n.Version},
	} {
		dst = fmt.Appendf(dst, "%-24s = %s\n", line[0], line[1])
	}
	return dst
}
