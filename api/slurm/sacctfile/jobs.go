package sacctfile

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/hostlist"
	"muster/job"
)

// foreignNode is the first number of a node that was another cluster's: it names nodes
// within the record only. Numbers of this cluster's nodes are far below.
const foreignNode job.NodeID = 1 << 31

// maxNodes bounds a node list, so that a line of text costs no memory.
const maxNodes = 1 << 17

// ErrRunning is wrapped by the error of Job for one that had not ended.
var ErrRunning = errors.New("it had not ended")

// Job makes a record of the lines of a job: its own, and those of its steps.
func (t *Table) Job(lines []string) (*job.Job, error) {
	r, err := t.row(lines[0])
	if err != nil {
		return nil, err
	}
	b := &builder{row: r, job: &job.Job{Owner: &job.Owner{}, Request: &job.Request{}}}
	for _, part := range []func() error{b.identity, b.state, b.times, b.request, b.allocation} {
		if err := part(); err != nil {
			return nil, err
		}
	}
	for _, line := range lines[1:] {
		s, err := t.row(line)
		if err != nil {
			return nil, err
		}
		if err := b.step(&s); err != nil {
			return nil, err
		}
	}
	return b.job, b.usage(len(lines) > 1)
}

// builder makes one record.
type builder struct {
	row
	job   *job.Job
	nodes map[string]job.NodeID
}

func (r *row) number(name string, most uint64) (uint64, error) {
	text := r.get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n > most {
		return 0, fmt.Errorf("%s is %q, which is no number up to %d", name, text, most)
	}
	return n, nil
}

// identity reads ids and names. JobID is 7, 7_3 or 7_[3-5] of an array, 7+1 of a
// heterogeneous job.
func (b *builder) identity() error {
	raw, err := b.number("jobidraw", 1<<32-1)
	if err != nil || raw == 0 {
		return fmt.Errorf("JobIDRaw is %q, which is no id", b.get("jobidraw"))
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
		return fmt.Errorf("JobID is %q, which is no id", text)
	}
	switch {
	case isTask:
		j.Array.JobID = job.ID(lead)
		if err := b.task(rest); err != nil {
			return err
		}
	case rest != "":
		n, err := strconv.ParseUint(rest, 10, 16)
		if err != nil {
			return fmt.Errorf("JobID is %q, which is no id", text)
		}
		j.Het = job.Het{Leader: job.ID(lead), Offset: uint32(n)}
	}
	uid, err := b.number("uid", 1<<32-1)
	if err != nil {
		return err
	}
	gid, err := b.number("gid", 1<<32-1)
	if err != nil {
		return err
	}
	*j.Owner = job.Owner{UID: uint32(uid), GID: uint32(gid), User: b.get("user"), Group: b.get("group")}
	j.Account = b.get("account")
	j.QOS = b.get("qos")
	return nil
}

// task reads the index of a task, or those of a part of an array that never started.
func (b *builder) task(text string) error {
	if n, err := strconv.ParseUint(text, 10, 22); err == nil {
		b.job.Array.Task = uint32(n)
		return nil
	}
	list, _, _ := strings.Cut(strings.Trim(text, "[]"), "%")
	set := &bitset.Set{}
	for item := range strings.SplitSeq(list, ",") {
		from, to, ranged := strings.Cut(item, "-")
		if !ranged {
			to = from
		}
		to, step, _ := strings.Cut(to, ":")
		first, err := strconv.ParseUint(from, 10, 22)
		last, bad := strconv.ParseUint(to, 10, 22)
		by := uint64(1)
		if step != "" && err == nil {
			by, err = strconv.ParseUint(step, 10, 22)
		}
		if err != nil || bad != nil || by == 0 {
			return fmt.Errorf("JobID is %q: these are no indices of tasks", b.get("jobid"))
		}
		for i := first; i <= last; i += by {
			set.Add(int(i))
		}
	}
	b.job.Array.Waiting = set
	return nil
}

// state reads how it ended.
func (b *builder) state() error {
	j := b.job
	var err error
	if j.State, j.Flags, err = stateOf(b.get("state")); err != nil {
		return err
	}
	if !j.State.Ended() {
		return ErrRunning
	}
	if _, by, ok := strings.Cut(b.get("state"), " by "); ok {
		uid, err := strconv.ParseUint(by, 10, 32)
		if err != nil {
			return fmt.Errorf("State is %q", b.get("state"))
		}
		j.End.By = uint32(uid)
		j.End.ByUser = true
	}
	if j.End.ExitCode, j.End.Signal, err = exit(b.get("exitcode")); err != nil {
		return err
	}
	j.End.Derived, j.End.DerivedSig, err = exit(b.get("derivedexitcode"))
	j.End.FailedNode = b.get("failednode")
	return err
}

func stateOf(text string) (job.State, job.Flag, error) {
	word, _, _ := strings.Cut(text, " ")
	switch word {
	case "REQUEUED":
		return job.Cancelled, job.Requeued, nil
	case "RESIZING":
		return job.Completed, job.Resizing, nil
	}
	for s := job.Pending; s <= job.OutOfMemory; s++ {
		if s.String() == word {
			return s, 0, nil
		}
	}
	return 0, 0, fmt.Errorf("State is %q, which is none that jobs end in", text)
}

func (b *builder) times() error {
	j := b.job
	t := &b.job.Times
	for _, m := range []struct {
		name string
		to   *job.Time
	}{{"submit", &t.Submit}, {"eligible", &t.Eligible}, {"start", &t.Start}, {"end", &t.End}} {
		var err error
		if *m.to, err = b.moment(m.name); err != nil {
			return err
		}
	}
	switch limit := b.get("timelimitraw"); limit {
	case "", "Partition_Limit":
	case "UNLIMITED":
		t.Limit = job.Unlimited
	default:
		n, err := strconv.ParseUint(limit, 10, 31)
		if err != nil {
			return fmt.Errorf("TimelimitRaw is %q", limit)
		}
		t.Limit = job.Minutes(n)
	}
	pause, err := span(b.get("suspended"))
	if err != nil {
		return err
	}
	if pause > 0 && t.Start != 0 {
		t.Suspend = t.End
		t.PreSusp = max(0, t.End-t.Start-job.Time(pause/1000))
	}
	restarts, err := b.number("restarts", 1<<31)
	j.Attempt = uint32(restarts)
	return err
}

// request reads what was asked for.
func (b *builder) request() error {
	q := b.job.Request
	q.Name = b.get("jobname")
	q.Account = b.job.Account
	q.QOS = b.get("qosreq")
	q.WCKey = b.get("wckey")
	q.Comment = b.get("comment")
	q.AdminComment = b.get("admincomment")
	q.Extra = b.get("extra")
	q.SubmitLine = b.get("submitline")
	q.Place.Constraint = b.get("constraints")
	q.Batch.WorkDir = b.get("workdir")
	q.Licenses = b.get("licenses")
	q.Reservation = b.get("reqreservation")
	q.Partitions = strings.Split(b.get("partition"), ",")
	priority, err := b.number("priority", 1<<32-1)
	if err != nil {
		return err
	}
	b.job.Priority = uint32(priority)
	if last := reasonOf(b.get("reason")); last != job.ReasonNone {
		b.job.Waits = &job.Waits{Last: last}
	}
	asked, err := parseTRES(b.get("reqtres"))
	if err != nil {
		return err
	}
	q.Size = job.Size{MinCPUs: asked.cpus, MinNodes: asked.nodes}
	switch mb := asked.memoryMB; {
	case mb == 0:
	case asked.cpus > 0 && mb%uint64(asked.cpus) == 0:
		q.Memory = job.Memory{Per: job.MemoryPerCPU, MB: mb / uint64(asked.cpus)}
	default:
		q.Memory = job.Memory{Per: job.MemoryPerNode, MB: mb / uint64(max(1, asked.nodes))}
	}
	q.Gres.PerJob = asked.devices
	return nil
}

// reasonOf is the last reason for which the job waited.
func reasonOf(word string) job.Reason {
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

// allocation reads what it held. How that was divided among the nodes is not in the
// file: it is taken as even.
func (b *builder) allocation() error {
	held, err := parseTRES(b.get("alloctres"))
	if err != nil {
		return err
	}
	list := b.get("nodelist")
	if b.job.Times.Start == 0 || list == "" || list == "None assigned" {
		return nil
	}
	names, err := hostlist.Expand(list)
	if err != nil || len(names) == 0 || len(names) > maxNodes {
		return fmt.Errorf("NodeList is %.60q, which is no list of nodes", list)
	}
	a := &job.Allocation{
		Partition: b.get("partition"), Reservation: b.get("reservation"), CPUs: held.cpus, MemoryMB: held.memoryMB,
		Billing: held.billing, Licenses: held.licenses, BatchNode: foreignNode, Nodes: make([]job.Share, len(names)),
	}
	b.nodes = make(map[string]job.NodeID, len(names))
	for i, name := range names {
		n := uint64(len(names))
		s := &a.Nodes[i]
		*s = job.Share{Node: foreignNode + job.NodeID(i), Name: name, Released: true,
			CPUs: uint32(part(uint64(held.cpus), n, i)), MemoryMB: part(held.memoryMB, n, i)}
		b.nodes[name] = s.Node
		for _, d := range held.devices {
			if count := part(d.Count, n, i); count > 0 {
				s.Devices = append(s.Devices, job.DeviceShare{Name: d.Name, Type: d.Type, Count: count})
			}
		}
	}
	b.job.Alloc = a
	return nil
}

// part is the share of number i of n; those at the front have what is left over.
func part(all, n uint64, i int) uint64 {
	if uint64(i) < all%n {
		return all/n + 1
	}
	return all / n
}

// devicesOf are all devices of a list as one share.
func devicesOf(list gres.Spec) []job.DeviceShare {
	var out []job.DeviceShare
	for _, d := range list {
		out = append(out, job.DeviceShare{Name: d.Name, Type: d.Type, Count: d.Count})
	}
	return out
}
