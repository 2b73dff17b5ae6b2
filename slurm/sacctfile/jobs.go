package sacctfile

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"muster/gres"
	"muster/internal/hostlist"
	"muster/internal/taskset"
	"muster/job"
)

// firstForeignNode is the first ID given to the nodes of an imported job. These IDs are meaningful
// only within that job's record, and are far above those of the local cluster's nodes.
const firstForeignNode job.NodeID = 1 << 31

// maxNodes limits the length of a node list, so that a short line cannot consume much memory.
const maxNodes = 1 << 17

// ErrRunning is returned by Table.ParseJob for a job that had not ended when the file was written.
var ErrRunning = errors.New("job has not ended")

// ParseJob builds a job record from the job's line followed by the lines of its steps.
func (t *Table) ParseJob(lines []string) (*job.Job, error) {
	r, err := t.splitRow(lines[0])
	if err != nil {
		return nil, err
	}
	b := &jobBuilder{row: r, job: &job.Job{Owner: &job.Owner{}, Request: &job.Request{}}}
	for _, part := range []func() error{b.parseIdentity, b.parseResult, b.parseTimes, b.parseRequest, b.parseAllocation} {
		if err := part(); err != nil {
			return nil, err
		}
	}
	for _, line := range lines[1:] {
		s, err := t.splitRow(line)
		if err != nil {
			return nil, err
		}
		if err := b.addStep(&s); err != nil {
			return nil, err
		}
	}
	return b.job, b.setScriptUsage(len(lines) > 1)
}

// jobBuilder builds one job record. The embedded row is the job's own line.
type jobBuilder struct {
	row
	job   *job.Job
	nodes map[string]job.NodeID
}

// parseUint parses the named column as a number of at most limit. An empty or missing column is 0.
func (r *row) parseUint(name string, limit uint64) (uint64, error) {
	text := r.get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n > limit {
		return 0, fmt.Errorf("invalid %s %q: want a number up to %d", name, text, limit)
	}
	return n, nil
}

// parseIdentity parses a job's IDs, owner, account and QOS. JobID has the form 7, 7_3 or 7_[3-5]
// for arrays, or 7+1 for a heterogeneous job component.
func (b *jobBuilder) parseIdentity() error {
	raw, err := b.parseUint("jobidraw", 1<<32-1)
	if err != nil || raw == 0 {
		return fmt.Errorf("invalid JobIDRaw %q", b.get("jobidraw"))
	}
	j := b.job
	j.ID = job.ID(raw)
	j.Array.Task = job.NoTask
	text := b.get("jobid")
	leader, rest, isTask := strings.Cut(text, "_")
	if !isTask {
		leader, rest, _ = strings.Cut(text, "+")
	}
	lead, err := strconv.ParseUint(leader, 10, 32)
	if err != nil {
		return fmt.Errorf("invalid JobID %q", text)
	}
	switch {
	case isTask:
		j.Array.JobID = job.ID(lead)
		if err := b.parseArrayTasks(rest); err != nil {
			return err
		}
	case rest != "":
		n, err := strconv.ParseUint(rest, 10, 16)
		if err != nil {
			return fmt.Errorf("invalid JobID %q", text)
		}
		j.Het = job.Het{Leader: job.ID(lead), Offset: uint32(n)}
	}
	uid, err := b.parseUint("uid", 1<<32-1)
	if err != nil {
		return err
	}
	gid, err := b.parseUint("gid", 1<<32-1)
	if err != nil {
		return err
	}
	*j.Owner = job.Owner{UID: uint32(uid), GID: uint32(gid), User: b.get("user"), Group: b.get("group")}
	j.Account = b.get("account")
	j.QOS = b.get("qos")
	return nil
}

// parseArrayTasks parses an array task's index, or the index list of tasks that never started.
func (b *jobBuilder) parseArrayTasks(text string) error {
	if n, err := strconv.ParseUint(text, 10, 22); err == nil {
		b.job.Array.Task = uint32(n)
		return nil
	}
	list, _, _ := strings.Cut(strings.Trim(text, "[]"), "%")
	var ranges []*taskset.Set
	for item := range strings.SplitSeq(list, ",") {
		from, to, ranged := strings.Cut(item, "-")
		if !ranged {
			to = from
		}
		to, step, _ := strings.Cut(to, ":")
		first, err := strconv.ParseUint(from, 10, 22)
		last, lastErr := strconv.ParseUint(to, 10, 22)
		stride := uint64(1)
		if step != "" && err == nil {
			stride, err = strconv.ParseUint(step, 10, 22)
		}
		if err != nil || lastErr != nil || stride == 0 {
			return fmt.Errorf("invalid array indexes in JobID %q", b.get("jobid"))
		}
		ranges = append(ranges, taskset.Stride(int(first), int(last)+1, int(stride)))
	}
	b.job.Array.Pending = taskset.Union(ranges...)
	return nil
}

// parseResult parses a job's final state and exit status.
func (b *jobBuilder) parseResult() error {
	j := b.job
	var err error
	if j.State, j.Flags, err = parseState(b.get("state")); err != nil {
		return err
	}
	if !j.State.HasEnded() {
		return ErrRunning
	}
	if _, by, ok := strings.Cut(b.get("state"), " by "); ok {
		uid, err := strconv.ParseUint(by, 10, 32)
		if err != nil {
			return fmt.Errorf("invalid user ID in State %q", b.get("state"))
		}
		j.Attempt.Result.CancelledBy = uint32(uid)
		j.Attempt.Result.UserCancelled = true
	}
	if j.Attempt.Result.ExitCode, j.Attempt.Result.Signal, err = parseExitCode(b.get("exitcode")); err != nil {
		return err
	}
	j.Attempt.Result.DerivedExitCode, j.Attempt.Result.DerivedSignal, err = parseExitCode(b.get("derivedexitcode"))
	j.Attempt.Result.FailedNode = b.get("failednode")
	j.Attempt.Result.SystemComment = b.get("systemcomment")
	return err
}

func parseState(text string) (job.State, job.Flag, error) {
	word, _, _ := strings.Cut(text, " ")
	switch word {
	case "REQUEUED":
		return job.Cancelled, job.Requeued, nil
	case "REVOKED":
		return job.Cancelled, 0, nil
	case "RESIZING":
		return job.Completed, job.Resizing, nil
	}
	for s := job.Pending; s <= job.OutOfMemory; s++ {
		if s.String() == word {
			return s, 0, nil
		}
	}
	return 0, 0, fmt.Errorf("invalid State %q", text)
}

func (b *jobBuilder) parseTimes() error {
	j := b.job
	t := &b.job.Times
	for _, m := range []struct {
		name string
		to   *job.Time
	}{{"submit", &t.Submit}, {"eligible", &t.Eligible}, {"start", &t.Start}, {"end", &t.End}} {
		var err error
		if *m.to, err = b.parseTime(m.name); err != nil {
			return err
		}
	}
	t.Start = min(t.Start, t.End) // Slurm keeps the planned start of some jobs that were canceled before it
	switch limit := b.get("timelimitraw"); limit {
	case "", "Partition_Limit":
	case "UNLIMITED":
		t.Limit = job.Unlimited
	default:
		n, err := strconv.ParseUint(limit, 10, 31)
		if err != nil {
			return fmt.Errorf("invalid TimelimitRaw %q", limit)
		}
		t.Limit = job.Minutes(n)
	}
	pause, err := parseMicroseconds(b.get("suspended"))
	if err != nil {
		return err
	}
	if pause > 0 && t.Start != 0 {
		t.Suspend = t.End
		t.PreSuspend = max(0, t.End-t.Start-job.Time(pause/1000))
	}
	restarts, err := b.parseUint("restarts", 1<<31)
	j.Attempt.Number = uint32(restarts)
	return err
}

// parseRequest parses the columns that describe a job's request.
func (b *jobBuilder) parseRequest() error {
	q := b.job.Request
	q.Name = b.get("jobname")
	q.Account = b.job.Account
	q.QOS = b.get("qosreq")
	q.WCKey = b.get("wckey")
	q.Comment = b.get("comment")
	q.AdminComment = b.get("admincomment")
	q.Extra = b.get("extra")
	q.SubmitLine = b.get("submitline")
	q.Placement.Constraint = b.get("constraints")
	q.Batch.WorkDir = b.get("workdir")
	q.Batch.Stdin = b.get("stdin")
	q.Batch.Stdout = b.get("stdout")
	q.Batch.Stderr = b.get("stderr")
	q.Licenses = b.get("licenses")
	q.Reservation = b.get("reqreservation")
	q.Partitions = strings.Split(b.get("partition"), ",")
	priority, err := b.parseUint("priority", 1<<32-1)
	if err != nil {
		return err
	}
	b.job.Priority = uint32(priority)
	if last := parseReason(b.get("reason")); last != job.ReasonNone {
		b.job.Attempt.WaitTimes = &job.WaitTimes{LastReason: last}
	}
	requested, err := parseTRES(b.get("reqtres"))
	if err != nil {
		return err
	}
	q.Size = job.Size{MinCPUs: requested.CPUs, MinNodes: requested.Nodes}
	switch mb := requested.MemoryMB; {
	case mb == 0:
	case requested.CPUs > 0 && mb%uint64(requested.CPUs) == 0:
		q.Memory = job.Memory{Per: job.MemoryPerCPU, MB: mb / uint64(requested.CPUs)}
	default:
		q.Memory = job.Memory{Per: job.MemoryPerNode, MB: mb / uint64(max(1, requested.Nodes))}
	}
	q.GRES.PerJob = requested.GRES
	b.job.Attempt.Terms = &job.Terms{Requested: requested, Memory: q.Memory, Limit: job.Unlimited}
	return nil
}

// parseReason returns the pending reason with the given name, or ReasonNone if it is unknown.
func parseReason(word string) job.Reason {
	if word == "" || word == "None" {
		return job.ReasonNone
	}
	for r := job.ReasonNone; r <= job.ReasonMpiPortsBusy; r++ {
		if r.String() == word {
			return r
		}
	}
	return job.ReasonNone
}

// parseAllocation parses a job's allocation. The file does not say how the resources were divided
// among the nodes, so they are divided evenly.
func (b *jobBuilder) parseAllocation() error {
	allocated, err := parseTRES(b.get("alloctres"))
	if err != nil {
		return err
	}
	list := b.get("nodelist")
	if b.job.Times.Start == 0 || list == "" || list == "None assigned" {
		return nil
	}
	names, err := hostlist.Expand(list)
	if err != nil || len(names) == 0 || len(names) > maxNodes {
		return fmt.Errorf("invalid NodeList %.60q", list)
	}
	a := &job.Allocation{
		Partition: b.get("partition"), Reservation: b.get("reservation"), CPUs: allocated.CPUs, MemoryMB: allocated.MemoryMB,
		Billing: allocated.Billing, Joules: allocated.Joules, Licenses: allocated.Licenses, BatchNode: firstForeignNode, Nodes: make([]job.Share, len(names)),
	}
	b.nodes = make(map[string]job.NodeID, len(names))
	for i, name := range names {
		n := uint64(len(names))
		s := &a.Nodes[i]
		*s = job.Share{Node: firstForeignNode + job.NodeID(i), Name: name,
			CPUs: uint32(evenShare(uint64(allocated.CPUs), n, i)), MemoryMB: evenShare(allocated.MemoryMB, n, i)}
		s.Release()
		b.nodes[name] = s.Node
		for _, d := range allocated.GRES {
			if count := evenShare(d.Count, n, i); count > 0 {
				s.GRES = append(s.GRES, job.GRESShare{Name: d.Name, Type: d.Type, Count: count})
			}
		}
	}
	b.job.Alloc = a
	return nil
}

// evenShare returns share i when total is divided into n shares. The first shares get the
// remainder.
func evenShare(total, n uint64, i int) uint64 {
	if uint64(i) < total%n {
		return total/n + 1
	}
	return total / n
}

// toDeviceShares converts a GRES list to device shares.
func toDeviceShares(list gres.Spec) []job.GRESShare {
	var out []job.GRESShare
	for _, d := range list {
		out = append(out, job.GRESShare{Name: d.Name, Type: d.Type, Count: d.Count})
	}
	return out
}
