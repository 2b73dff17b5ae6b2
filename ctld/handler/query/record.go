package query

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// view turns jobs of one root into records.
type view struct {
	core    service.Core
	snap    *state.Snapshot
	cluster *partition.Cluster
	fields  api.JobFields
	now     job.Time
	shape   map[string]partitionShape // by name, filled in when first asked for
	sluids  state.SLUIDs
}

// partitionShape is what the records of waiting jobs need to know of a partition.
type partitionShape struct {
	cpus     uint32 // of its largest node
	memoryMB uint64
}

func newView(core service.Core, snap *state.Snapshot, fields api.JobFields) *view {
	return &view{core: core, snap: snap, cluster: snap.Cluster(), fields: fields, now: core.Now(), shape: map[string]partitionShape{}}
}

// has tells whether a part of the record was asked for.
func (v *view) has(f api.JobFields) bool { return v.fields&f != 0 }

// fill turns a job into a record.
func (v *view) fill(r *api.JobRecord, j *job.Job) {
	q := j.Request
	r.ID = j.ID
	r.State = j.State
	r.Flags = j.Flags
	r.Priority = j.Priority
	if j.State == job.Suspended {
		r.Priority = 0 // as Slurm shows it; it goes on with its own
	}
	r.Name = q.Name
	r.Account = j.Account
	r.QOS = j.QOS
	r.Owner = api.JobOwner{User: j.Owner.User, Group: j.Owner.Group, UID: j.Owner.UID, GID: j.Owner.GID}
	r.Attempt = j.Attempt
	r.SLUID = j.SLUID
	r.Held = j.Held
	r.Times = j.Times
	r.Reservation = reservation(j)
	v.place(r, j)
	v.array(r, j)
	v.reason(r, j)
	v.begin(r, j)
	preempted(r, j)
	p := v.snap.Partition(first(r.Partition))
	r.Memory = v.memory(q, p)
	r.Times.Limit = v.limit(j, p)
	r.Count = v.count(j, p)
	v.parts(r, j, p)
}

// parts fills in the parts that were asked for.
func (v *view) parts(r *api.JobRecord, j *job.Job, p *partition.Partition) {
	if v.has(api.JobRequest) {
		r.Request = v.request(j.Request, p)
		r.Preemptable = v.preemptable(j, p)
		if open := j.OpenDeps(); len(open) > 0 {
			r.Deps = slurm.FormatDependency(open, j.AnyDep, v.isArray)
		}
	}
	if v.has(api.JobAllocated) && j.State != job.Pending {
		r.Alloc = staying(j.Alloc)
	}
	if v.has(api.JobSteps) {
		r.Steps = v.snap.WithSteps(j).Steps
	}
	if v.has(api.JobResources) {
		r.Asked = v.asked(j, &r.Count, r.Memory, p)
		if j.State != job.Pending && j.Alloc != nil {
			r.Used = held(staying(j.Alloc))
		}
	}
	if v.has(api.JobRanked) {
		r.Ranks = v.ranks(r, j)
	}
	if v.has(api.JobEnding) {
		r.End = v.ending(j)
	}
}

// request is what a job asked for, as Slurm shows it: in a partition where all jobs are on
// the cores of others it says so, whatever it asked for.
func (v *view) request(q *job.Request, p *partition.Partition) *job.Request {
	if p == nil || q.Place.Sharing == job.Oversubscribe {
		return q
	}
	if _, forced := p.Sharers(); !forced {
		return q
	}
	shown := *q
	shown.Place.Sharing = job.Oversubscribe
	return &shown
}

// ending is the result, with what is known so far of a running attempt.
func (v *view) ending(j *job.Job) *job.Result {
	if !j.State.Active() {
		return &j.End
	}
	end := j.End
	if u, ok := v.core.Usage(j.ID); ok {
		end.Usage = u
	}
	return &end
}

func (v *view) isArray(id job.ID) bool {
	for range v.snap.Array(id) {
		return true
	}
	return false
}

// place fills in partition and nodes: those held, or the partitions asked for.
func (v *view) place(r *api.JobRecord, j *job.Job) {
	if j.State == job.Pending || j.Alloc == nil {
		r.Partition = strings.Join(j.Request.Partitions, ",")
		return
	}
	r.Partition = j.Alloc.Partition
	a := staying(j.Alloc)
	r.Nodes = shareNames(a)
	for i := range a.Nodes {
		if s := &a.Nodes[i]; s.Node == j.Alloc.BatchNode || i == 0 {
			r.BatchHost = s.Name
		}
	}
}

// staying is an allocation without the nodes that the job has given back.
func staying(a *job.Allocation) *job.Allocation {
	left := func(s job.Share) bool { return s.Leaving }
	if a == nil || !slices.ContainsFunc(a.Nodes, left) {
		return a
	}
	out := *a
	out.Nodes = slices.DeleteFunc(slices.Clone(a.Nodes), left)
	return &out
}

// shareNames writes the nodes of an allocation as a host list.
func shareNames(a *job.Allocation) string {
	switch len(a.Nodes) {
	case 0:
		return ""
	case 1:
		return a.Nodes[0].Name
	}
	names := make([]string, len(a.Nodes))
	for i := range a.Nodes {
		names[i] = a.Nodes[i].Name
	}
	hostlist.Sort(names)
	return hostlist.Compress(names)
}

// array fills in the places in an array and in a heterogeneous job.
func (v *view) array(r *api.JobRecord, j *job.Job) {
	if a := &j.Array; a.JobID != 0 {
		r.Array = api.JobArray{JobID: a.JobID, Limit: a.Limit}
		if v.fields&api.JobRequest != 0 && a.Waiting == nil {
			r.Array.Bounds = a.Bounds
		}
		switch {
		case a.Waiting == nil:
			r.Array.Task = a.Task
		case v.lastOfArray(j):
			r.Array.Task = uint32(a.Waiting.Max())
		default:
			r.Array.Waiting = slurm.FormatTasks(a.Waiting)
		}
	}
	if h := &j.Het; h.Leader != 0 {
		r.Het = api.JobHet{Leader: h.Leader, Offset: h.Offset, IDs: h.IDs}
		if lead := v.snap.Job(h.Leader); lead != nil {
			r.Het.IDs = lead.Het.IDs
		}
	}
}

// lastOfArray tells whether a record has the one task of an array that is left after others were
// started or changed. Slurm shows it by its index, as those, and not as a list of one.
func (v *view) lastOfArray(j *job.Job) bool {
	if j.State != job.Pending || j.Array.Waiting.Len() != 1 {
		return false
	}
	if use := v.snap.ArrayUse(j.Array.JobID); use.Waiting > 1 || use.Active+use.Good > 0 {
		return true
	}
	for other := range v.snap.Array(j.Array.JobID) {
		if other.ID != j.ID && (other.State != job.Cancelled || other.Times.Start != 0) { // what is cancelled before it starts leaves a list
			return true
		}
	}
	return false
}

// reason fills in why a job waits or how it ended, and its planned start.
func (v *view) reason(r *api.JobRecord, j *job.Job) {
	r.Reason = j.Reason
	if j.State != job.Pending {
		r.Waited = lastHeld(j)
		if j.Reason == job.ReasonRaisedSignal && j.End.Signal != 0 {
			r.Detail = "RaisedSignal:" + strconv.Itoa(int(j.End.Signal)) + "(" + signalText(j.End.Signal) + ")"
		}
		return
	}
	switch {
	case j.Held.Is() && j.Reason == job.ReasonReservationDeleted:
		r.Detail = j.Detail
		return
	case j.Held == job.HeldByUser:
		// as: job requeued in held state
		r.Reason = job.ReasonJobHeldUser
		r.Detail = j.Detail
		return
	case j.Held == job.HeldByAdmin:
		r.Reason = job.ReasonJobHeldAdmin
		return
	}
	verdict, ok := v.core.Verdict(cmp.Or(j.Het.Leader, j.ID)) // components wait together
	if ok && len(verdict.Reasons) > 0 {
		was := verdict.Reasons[0].Reason
		ok = was != job.ReasonJobHeldUser && was != job.ReasonJobHeldAdmin // it has been released since that plan
	}
	if !ok {
		if r.Reason == job.ReasonNone {
			r.Reason = v.unplanned(j)
		}
		return
	}
	if j.Reason == job.ReasonNone || len(verdict.Reasons) > 0 && verdict.Reasons[0].Reason != job.ReasonNone {
		v.verdictReason(r, j, verdict.Reasons)
	}
	if verdict.Planned != 0 {
		r.Times.Planned = verdict.Planned
	}
	if v.has(api.JobPlanned) {
		r.SchedNodes = v.nodeNames(v.plannedNodes(j, verdict.Nodes))
	}
}

// lastHeld is what held a job last that started; of others accounting keeps nothing, as in Slurm.
func lastHeld(j *job.Job) job.Reason {
	if j.Waits == nil {
		return job.ReasonNone
	}
	return j.Waits.Last
}

// unplanned is what holds a job to which no complete plan has come yet, as far as that can be
// told without one.
func (v *view) unplanned(j *job.Job) job.Reason {
	if v.throttled(j) {
		return job.ReasonJobArrayTaskLimit
	}
	held := job.ReasonNone
	for _, name := range j.Request.Partitions {
		p := v.snap.Partition(name)
		if p == nil || p.Holds() == job.ReasonNone {
			return job.ReasonNone
		}
		if held == job.ReasonNone {
			held = p.Holds()
		}
	}
	return held
}

// throttled tells whether as many tasks of an array run as may.
func (v *view) throttled(j *job.Job) bool {
	return j.IsArrayRest() && j.Array.Limit > 0 && v.snap.ArrayUse(j.Array.JobID).Active >= j.Array.Limit
}

// begin fills in when a waiting job may run at the earliest, whatever else holds
// it back: at its begin time, or with its reservation.
func (v *view) begin(r *api.JobRecord, j *job.Job) {
	if t := j.Request.Timing.Begin; j.State == job.Pending && t > v.now {
		r.Times.Eligible = t
		r.Times.Planned = max(r.Times.Planned, t)
	}
	if j.State == job.Pending && r.Reason == job.ReasonReservation {
		if in := v.snap.Reservation(j.Request.Reservation); in != nil && in.Start > v.now {
			r.Times.Planned = max(r.Times.Planned, in.Start)
		}
	}
}

// nodeNames writes nodes as a host list.
func (v *view) nodeNames(ids []job.NodeID) string {
	names := make([]string, 0, len(ids))
	for _, id := range ids {
		if n := v.snap.Node(id); n != nil {
			names = append(names, n.Name)
		}
	}
	hostlist.Sort(names)
	return hostlist.Compress(names)
}

func first(list string) string {
	name, _, _ := strings.Cut(list, ",")
	return name
}

// longest is the longest of the default limits of the partitions of a job that
// may start in several.
func (v *view) longest(q *job.Request) (limit job.Minutes) {
	for _, name := range q.Partitions {
		p := v.snap.Partition(name)
		if p == nil || p.State != partition.PartitionUp {
			continue
		}
		l := cmp.Or(p.DefaultTime, p.MaxTime, job.Unlimited)
		limit = max(limit, l)
	}
	return cmp.Or(limit, job.Unlimited)
}

// limit is the time limit with the defaults of the partition.
func (v *view) limit(j *job.Job, p *partition.Partition) job.Minutes {
	switch {
	case j.Request.Timing.NoTime:
		return 0
	case j.Times.Limit != 0, j.Times.LimitEnd != 0:
		return j.Times.Limit // 0: somebody took all its time while it ran
	case j.Request.Timing.Limit != 0:
		return j.Request.Timing.Limit
	case j.State == job.Pending && len(j.Request.Partitions) > 1:
		return v.longest(j.Request)
	case p != nil && p.DefaultTime != 0:
		return p.DefaultTime
	case p != nil && p.MaxTime != 0:
		return p.MaxTime
	}
	return job.Unlimited
}
