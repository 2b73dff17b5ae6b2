package launch

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"muster/api/pb"
	"muster/internal/bitset"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/shepherd"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/format"
)

// batchEnv returns the submitted environment plus the job's variables and the path of this node's
// agent socket, as NUL-terminated entries. The shepherd adds the process ID.
func (p *Preparer) batchEnv(a *hook.Attempt, req *job.Request, task job.TaskSize, base []byte, endMS int64) []byte {
	l := a.Launch
	info := l.GetInfo()
	j := &env.Job{
		SpareNodes: info.GetSpareNodes(),
		ID:         job.ID(l.Attempt.Job), ArrayJob: job.ID(info.ArrayJob), ArrayTask: info.ArrayTask,
		Bounds:   job.ArrayBounds{Count: info.ArrayCount, Min: info.ArrayMin, Max: info.ArrayMax, Step: info.ArrayStep},
		Restarts: info.Restarts, SLUID: SLUID(info), Cluster: info.Cluster, Name: info.Name, Partition: info.Partition,
		Account: info.Account, QOS: info.Qos, Reservation: info.Reservation, Licenses: info.Licenses,
		User: l.User, UID: l.Uid, GID: l.Gid, Group: l.Group, Request: req,
		Task: task, Node: p.cfg.Node, NodeIndex: l.NodeIndex,
		WholeNodes: l.GetResources().GetWholeNode(), Start: toStateTime(l, l.StartMs), End: toStateTime(l, endMS),
	}
	for _, node := range l.Nodes {
		j.Nodes = append(j.Nodes, env.NodeTasks{Name: node.Name, CPUs: node.Cpus, Tasks: node.Tasks})
	}
	j.Devices = deviceIDs(l.GetResources().GetDevices())
	j.Visible = p.cfg.Inventory().VisibleEnv(l.GetResources().GetDevices(), nil, p.RestrictsDevices())
	j.Het = hetJobEnv(info)
	j.Address = p.cfg.Inventory().Address
	j.AddressPattern = p.cfg.Inventory().AddressPattern
	deviceVars := p.cfg.Inventory().DeviceVariables()
	env := env.ForBatchScript(j, slices.DeleteFunc(slurm.SplitEnvironment(base), func(e string) bool {
		name, _, _ := strings.Cut(e, "=")
		return slices.Contains(deviceVars, name) || slices.Contains(a.Unset, name)
	}))
	size := 1 << 10 // room for the variables appended below
	for _, e := range env {
		size += len(e) + 1
	}
	b := make([]byte, 0, size)
	for _, e := range env {
		if strings.HasPrefix(e, "MUSTER_SOCKET=") || strings.HasPrefix(e, "MUSTER_BOOT_ID=") || strings.HasPrefix(e, shepherd.PIDVariable+"=") {
			continue
		}
		b = append(append(b, e...), 0)
	}
	b = append(append(b, "MUSTER_SOCKET="+p.cfg.Socket...), 0)
	b = append(append(b, "MUSTER_BOOT_ID="+p.cfg.BootID...), 0) // the boot of the node that this attempt belongs to
	for _, v := range a.JobEnv() {
		b = append(append(b, v...), 0)
	}
	return b
}

// hetJobEnv returns the heterogeneous job information for the job's environment.
func hetJobEnv(info *pb.JobInfo) env.HetJob {
	h := env.HetJob{Size: uint32(len(info.Het))}
	for _, p := range info.Het {
		c := env.HetComponent{ID: job.ID(p.Job), Name: p.Name, Account: p.Account, Partition: p.Partition, QOS: p.Qos}
		c.Task.Memory = job.Memory{Per: job.MemoryPerCPU, MB: p.MemoryPerCpu}
		for _, n := range p.Nodes {
			c.Nodes = append(c.Nodes, env.NodeTasks{Name: n.Name, CPUs: n.Cpus, Tasks: n.Tasks})
		}
		h.Components = append(h.Components, c)
	}
	return h
}

// deviceIDs returns the GRES allocated to an attempt on this node.
func deviceIDs(parts []*pb.AllocatedGres) []env.DeviceIDs {
	var out []env.DeviceIDs
	for _, d := range parts {
		ids := env.DeviceIDs{Name: d.Name, Count: d.Count}
		if len(d.Index) > 0 {
			ids.Index = &bitset.Set{}
			for _, i := range d.Index {
				ids.Index.Add(int(i))
			}
		}
		out = append(out, ids)
	}
	return out
}

// toStateTime converts a time in a launch, which is on the attempt clock, to state time. 0 stays 0.
func toStateTime(l *pb.Launch, ms int64) job.Time {
	if ms == 0 {
		return 0
	}
	return job.Time(ms + l.ClockLagMs)
}

// OutputPaths returns the files of a batch script's standard output and error. stderr is "" if the
// script has no separate file for it.
func OutputPaths(node string, l *pb.Launch, batch *job.Batch) (stdout, stderr string) {
	fallback := "slurm-%j.out"
	if l.GetInfo().GetArrayJob() != 0 {
		fallback = "slurm-%A_%a.out"
	}
	return ExpandPath(node, l, batch, cmp.Or(batch.Stdout, fallback)), ExpandPath(node, l, batch, batch.Stderr)
}

// TruncatesOutput reports whether a batch script is certain to start with empty output files.
func TruncatesOutput(l *pb.Launch, batch *job.Batch) bool {
	if l.Submission == nil || batch.Append != job.Default {
		return batch.Append != job.Yes
	}
	return !l.Submission.IsRestart && l.GetInfo().GetArrayJob() == 0 && !l.JoinsStdout && !l.JoinsStderr
}

// ReportDir returns the directory for the files that accompany a job's output.
func ReportDir(node string, l *pb.Launch, batch *job.Batch) string {
	stdout, _ := OutputPaths(node, l, batch)
	if dir := filepath.Dir(stdout); dir != "/dev" {
		return dir
	}
	return batch.WorkDir
}

// ExpandPath expands a filename pattern and makes it absolute. An empty pattern stays empty.
func ExpandPath(node string, l *pb.Launch, batch *job.Batch, pattern string) string {
	if pattern == "" {
		return ""
	}
	file := ExpandPattern(node, l, pattern)
	if !filepath.IsAbs(file) {
		file = filepath.Join(batch.WorkDir, file)
	}
	return file
}

// ExpandPattern expands a filename pattern (sbatch(1), FILENAME PATTERN) for the batch script of l on a node.
func ExpandPattern(node string, l *pb.Launch, pattern string) string {
	return env.ExpandPattern(pattern, patternValues(node, l))
}

func patternValues(node string, l *pb.Launch) *env.PatternValues {
	info := l.GetInfo()
	short, _, _ := strings.Cut(node, ".")
	return &env.PatternValues{
		Job: job.ID(l.Attempt.Job), ArrayJob: job.ID(info.GetArrayJob()), ArrayTask: info.GetArrayTask(), Name: info.GetName(),
		User: l.User, Node: short, NodeIndex: l.NodeIndex, Restarts: info.GetRestarts(), SLUID: SLUID(info), Step: "batch",
	}
}

// SLUID returns the text of the job's SLUID.
func SLUID(info *pb.JobInfo) string { return string(format.AppendSLUID(nil, info.GetSluid())) }
