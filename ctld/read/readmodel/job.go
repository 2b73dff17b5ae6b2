package readmodel

import (
	"cmp"
	"strconv"
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/sched/feed"
	"muster/sched/quota"
	"muster/slurm"
	"muster/state"
)

// Jobs converts the jobs of one snapshot to API records.
type Jobs struct {
	core       service.Core
	snap       *state.Snapshot
	cluster    *settings.Cluster
	fields     api.JobFields
	reader     *service.Request // see For
	now        job.Time
	maxCPUs    map[string]uint32 // by partition name; computed on first use
	guarantees *quota.Report     // fetched on first use
	places     *feed.Places      // computed on first use
}

// NewJobs returns records of the jobs in snap and in the ledger, with the given optional fields.
func NewJobs(core service.Core, snap *state.Snapshot, fields api.JobFields) *Jobs {
	return &Jobs{core: core, snap: snap, cluster: snap.Cluster(), fields: fields, now: core.Now(), maxCPUs: map[string]uint32{}}
}

// Fields returns the optional fields that the records have.
func (v *Jobs) Fields() api.JobFields { return v.fields }

// wants reports whether the query requested an optional part of the record.
func (v *Jobs) wants(f api.JobFields) bool { return v.fields&f != 0 }

// Record returns the record of j.
func (v *Jobs) Record(j *job.Job) *api.JobRecord {
	var r api.JobRecord
	v.Fill(&r, j)
	return &r
}

// Reason returns the Reason of j's record without building the record, except that it tells a hold after failed launches
// from one by the user.
func (v *Jobs) Reason(j *job.Job) job.Reason {
	if j.State == job.Pending && j.Reason == job.ReasonJobLaunchFailure && j.Hold == job.HeldByUser {
		return j.Reason // squeue follows Slurm in calling this a hold by the user
	}
	var r api.JobRecord
	v.fillReason(&r, j)
	return r.Reason
}

// Fill is like Record, but fills in r, which must be empty.
func (v *Jobs) Fill(r *api.JobRecord, j *job.Job) {
	q := j.Request
	r.ID = j.ID
	r.State = j.State
	r.Flags = j.Flags
	r.Imported = j.Imported
	r.PowersUp = len(BootingNodes(v.snap, j)) > 0
	r.Priority = j.Priority
	if j.State == job.Suspended {
		r.Priority = 0 // as in Slurm; the job keeps its priority for when it resumes
	}
	r.Name = q.Name
	r.Account = j.Account
	r.QOS = j.QOS
	r.Owner = api.JobOwner{User: j.Owner.User, Group: j.Owner.Group, UID: j.Owner.UID, GID: j.Owner.GID}
	r.Attempt = j.Attempt.Number
	r.SLUID = j.SLUID
	r.ResizedSLUID = j.ResizedSLUID
	r.Held = j.Hold
	r.Times = j.Times
	if j.IsStagingOut() {
		r.Times.End = v.now // its run time still grows
	}
	r.Reservation = jobReservation(j)
	v.fillPlacement(r, j)
	v.fillArrayAndHet(r, j)
	v.fillReason(r, j)
	if j.IsRequeuing() && !v.wants(api.JobPeriod) {
		fillRequeuing(r, j)
	}
	v.fillEarliestStart(r, j)
	fillPreemption(r, j)
	r.Faults = j.FaultSummary()
	r.Recovery = v.recovery(j)
	r.HasETTR = j.Incidents != nil || j.HasRecoveryOptions()
	p := v.snap.Partition(firstItem(r.Partition))
	terms := v.snap.BasicTerms(j)
	r.Memory = terms.Memory
	r.GPUDefaults = v.cluster.Policy.GPUDefaultsOf(j, p)
	r.Times.Limit = timeLimit(j, &terms)
	r.Count = v.counts(j, p)
	v.fillOptional(r, j, p, &terms)
}

// fillOptional fills in the optional parts that the query requested.
func (v *Jobs) fillOptional(r *api.JobRecord, j *job.Job, p *partition.Partition, terms *job.Terms) {
	if v.wants(api.JobRequest) {
		r.Request = displayedRequest(VisibleRequest(j.EffectiveRequest(), v.accessTo(j)), terms.Sharing)
		r.ImagePins = j.ImagePins
		r.Endpoint = Endpoint(v.snap, j)
		r.Preemptable = v.preemptableAt(j, p)
		if open := j.UnfulfilledDeps(); len(open) > 0 {
			r.Deps = slurm.FormatDependency(open, j.AnyDep, v.IsArray)
		}
	}
	if v.wants(api.JobAllocated) && j.State != job.Pending && j.Alloc != nil {
		shown := j.Listed()
		if v.wants(api.JobPeriod) { // accounting also covers the spares, and the script of a failed node
			shown = j.Alloc.Charged()
		}
		r.Alloc = visibleAllocation(shown, v.accessTo(j))
	}
	if v.wants(api.JobShaped) && j.State != job.Pending && j.Alloc != nil {
		r.Shape = shapeOf(j.Request, j.Alloc.Charged())
	}
	if v.wants(api.JobSteps) {
		r.Steps = visibleSteps(v.steps(j), v.accessTo(j))
		if !v.wants(api.JobPeriod) {
			r.WaitingSteps = j.CurrentWaitingSteps()
		}
	}
	if v.wants(api.JobResources) {
		r.Requested = v.snap.Terms(j).Requested
		if j.State != job.Pending && j.Alloc != nil {
			r.Used = j.Alloc.Resources()
		}
	}
	if v.wants(api.JobStanding) {
		r.Standing = v.Standing(j)
	}
	if v.wants(api.JobRanked) {
		r.Ranks = v.ranks(r, j)
	}
	if v.wants(api.JobPlaced) && j.State == job.Pending {
		if v.places == nil {
			v.places = feed.NewPlaces(v.snap)
		}
		r.Place = v.places.Of(j, firstItem(r.Partition), v.now)
	}
	if v.wants(api.JobEnding) {
		r.End = v.result(j)
	}
	if v.wants(api.JobPeriod) {
		r.Period = v.period(j)
	}
}

// period returns a job's latest period, with the latest usage sample if it is still running.
func (v *Jobs) period(j *job.Job) *job.Period {
	if j.State.IsActive() {
		sampled := *j
		sampled.Attempt.Result = *v.result(j)
		j = &sampled
	}
	return v.snap.Period(j, v.now)
}

// steps returns the steps of j that the view includes.
func (v *Jobs) steps(j *job.Job) []job.Step {
	if v.wants(api.JobPeriod) {
		if j.Attempt.Record != nil {
			return j.Attempt.Steps
		}
		return v.snap.WithSteps(j).Attempt.Steps
	}
	var running []job.Step
	for i := range j.Attempt.Steps {
		if j.Attempt.Steps[i].IsActive() {
			running = append(running, j.Attempt.Steps[i])
		}
	}
	return running
}

// displayedRequest returns a job's request as Slurm shows it: as if it had asked for the sharing that it gets.
func displayedRequest(q *job.Request, sharing job.Sharing) *job.Request {
	if q.Placement.Sharing == sharing {
		return q
	}
	shown := *q
	shown.Placement.Sharing = sharing
	return &shown
}

// result returns a job's result, with the latest usage sample if it is still running.
func (v *Jobs) result(j *job.Job) *job.Result {
	if !j.State.IsActive() {
		return &j.Attempt.Result
	}
	end := j.Attempt.Result
	if u, ok := v.core.Usage(j.ID); ok {
		end.Usage = u
	}
	return &end
}

// IsArray reports whether id names a job array in the snapshot.
func (v *Jobs) IsArray(id job.ID) bool {
	for range v.snap.ArrayJobs(id) {
		return true
	}
	return false
}

// fillPlacement fills in the allocated partition and nodes, or the requested partitions of a
// pending job.
func (v *Jobs) fillPlacement(r *api.JobRecord, j *job.Job) {
	if j.State == job.Pending || j.Alloc == nil {
		r.Partition = strings.Join(j.Request.Partitions, ",")
		return
	}
	r.Partition = j.Alloc.Partition
	a := j.Alloc.Charged()
	r.Nodes = j.NodeList()
	for i := range a.Nodes {
		if s := &a.Nodes[i]; s.Node == j.Alloc.BatchNode || i == 0 {
			r.BatchHost = s.Name
		}
	}
}

func shapeOf(q *job.Request, a *job.Allocation) *api.JobShape {
	shape := &api.JobShape{Spares: hostlist.Compress(a.SpareNames()), Task: a.Task, WholeNodes: len(a.Nodes) > 0 && a.Nodes[0].WholeNode}
	workers := a.Workers()
	names := make([]string, 0, len(workers))
	for i := range workers {
		s := &workers[i]
		names = append(names, s.Name)
		cpus, slots := a.UsableCPUs(s), a.Slots(q, s)
		if i+1 == len(workers) || a.UsableCPUs(&workers[i+1]) != cpus || a.Slots(q, &workers[i+1]) != slots {
			shape.Workers = append(shape.Workers, api.NodeRun{Nodes: hostlist.Compress(names), CPUs: cpus, Tasks: slots})
			names = names[:0]
		}
	}
	return shape
}

// fillArrayAndHet fills in the job's position in its array or heterogeneous job.
func (v *Jobs) fillArrayAndHet(r *api.JobRecord, j *job.Job) {
	if a := &j.Array; a.JobID != 0 {
		r.Array = api.JobArray{JobID: a.JobID, Limit: a.Throttle}
		if v.fields&api.JobRequest != 0 && a.Pending == nil {
			r.Array.Bounds = a.Bounds
		}
		switch {
		case a.Pending == nil:
			r.Array.Task = a.Task
		case v.isLastPendingTask(j):
			r.Array.Task = uint32(a.Pending.Max())
		default:
			slurm.SetPendingTasks(&r.Array, a.Pending)
		}
	}
	if h := &j.Het; h.Leader != 0 {
		r.Het = api.JobHet{Leader: h.Leader, Offset: h.Offset, IDs: h.IDs}
		if lead := v.snap.Job(h.Leader); lead != nil && !j.Imported {
			r.Het.IDs = lead.Het.IDs
		}
	}
}

// isLastPendingTask reports whether j holds the only task left after other tasks of its array were
// started or updated. Slurm shows that task by its index rather than as a one-element list.
func (v *Jobs) isLastPendingTask(j *job.Job) bool {
	if j.State != job.Pending || j.Array.Pending.Len() != 1 {
		return false
	}
	if use := v.snap.ArrayCounts(j.Array.JobID); use.Pending > 1 || use.Active+use.Completed > 0 {
		return true
	}
	for other := range v.snap.ArrayJobs(j.Array.JobID) {
		if other.ID != j.ID && !other.IsUnlistedTask() {
			return true
		}
	}
	return false
}

// fillReason fills in why a job is pending or how it ended, and its planned start.
func (v *Jobs) fillReason(r *api.JobRecord, j *job.Job) {
	r.Reason = j.Reason
	if j.State != job.Pending {
		r.LastPendingReason = lastPendingReason(j)
		if j.Reason == job.ReasonRaisedSignal && j.Attempt.Result.Signal != 0 {
			r.Detail = "RaisedSignal:" + strconv.Itoa(int(j.Attempt.Result.Signal)) + "(" + slurm.DescribeSignal(j.Attempt.Result.Signal) + ")"
		}
		return
	}
	switch {
	case j.Hold.IsHeld() && (j.Reason == job.ReasonReservationDeleted || j.Reason == job.ReasonJobHoldMaxRequeue):
		r.Detail = j.Detail
		return
	case j.Hold == job.HeldByUser:
		// Detail may be, for example, "job requeued in held state".
		r.Reason = job.ReasonJobHeldUser
		r.Detail = j.Detail
		return
	case j.Hold == job.HeldByAdmin:
		r.Reason = job.ReasonJobHeldAdmin
		return
	}
	diagnosis, ok := v.core.Diagnosis(cmp.Or(j.Het.Leader, j.ID)) // components share the leader's diagnosis
	if ok && len(diagnosis.Reasons) > 0 {
		was := diagnosis.Reasons[0].Reason
		ok = was != job.ReasonJobHeldUser && was != job.ReasonJobHeldAdmin // a hold reason is stale: the job has since been released
	}
	if !ok {
		if r.Reason == job.ReasonNone {
			r.Reason = v.fallbackReason(j)
		}
		return
	}
	if j.Reason == job.ReasonNone || len(diagnosis.Reasons) > 0 && diagnosis.Reasons[0].Reason != job.ReasonNone {
		v.fillDiagnosedReason(r, j, diagnosis.Reasons)
	}
	if v.isBehindNextTask(j) {
		return
	}
	if diagnosis.Planned != 0 {
		r.Times.Planned = diagnosis.Planned
	}
	if v.wants(api.JobPlanned) {
		r.SchedNodes = v.nodeNames(v.plannedNodes(j, diagnosis.Nodes))
	}
}

// isBehindNextTask reports whether a record was narrowed to pending tasks of an array other than the next one, which alone has
// a planned start.
func (v *Jobs) isBehindNextTask(j *job.Job) bool {
	if j.Array.JobID != j.ID {
		return false
	}
	whole := v.snap.Job(j.ID)
	return whole != nil && whole.IsArrayMeta() && !j.Tasks().Has(whole.Array.Pending.Next(0))
}

// fillRequeuing shows the hold and partitions of a requeuing job's next attempt.
func fillRequeuing(r *api.JobRecord, j *job.Job) {
	next := j.AsPending()
	r.Partition = strings.Join(j.Request.Partitions, ",")
	r.Priority = next.Priority
	r.Held = next.Hold
	switch next.Hold {
	case job.HeldByAdmin:
		r.Reason = job.ReasonJobHeldAdmin
	case job.HeldByUser:
		r.Reason = job.ReasonJobHeldUser
		if j.Flags&(job.RequeueHold|job.SpecialExit) != 0 {
			r.Detail = "job requeued in held state"
		}
	}
}

// lastPendingReason returns the last pending reason of a job that started. As in Slurm, none is
// kept for other jobs.
func lastPendingReason(j *job.Job) job.Reason {
	if j.Attempt.WaitTimes == nil {
		return job.ReasonNone
	}
	return j.Attempt.WaitTimes.LastReason
}

// fallbackReason returns the pending reason of a job that no full scheduling cycle has diagnosed
// yet, as far as it can be determined without one.
func (v *Jobs) fallbackReason(j *job.Job) job.Reason {
	if v.isThrottled(j) {
		return job.ReasonJobArrayTaskLimit
	}
	reason := job.ReasonNone
	for _, name := range j.Request.Partitions {
		p := v.snap.Partition(name)
		if p == nil || p.StateReason() == job.ReasonNone {
			return job.ReasonNone
		}
		if reason == job.ReasonNone {
			reason = p.StateReason()
		}
	}
	return reason
}

// isThrottled reports whether an array has reached its limit on running tasks.
func (v *Jobs) isThrottled(j *job.Job) bool {
	return j.IsArrayMeta() && j.Array.Throttle > 0 && v.snap.ArrayCounts(j.Array.JobID).Running >= j.Array.Throttle
}

// fillEarliestStart delays a pending job's planned start to its begin time or the start of its
// reservation.
func (v *Jobs) fillEarliestStart(r *api.JobRecord, j *job.Job) {
	if t := j.Begin(); j.State == job.Pending && t > v.now {
		r.Times.Eligible = t
		r.Times.Planned = max(r.Times.Planned, t)
	}
	if j.State == job.Pending && r.Reason == job.ReasonReservation {
		if in := v.snap.Reservation(j.Request.Reservation); in != nil && in.Start > v.now {
			r.Times.Planned = max(r.Times.Planned, in.Start)
		}
	}
}

// nodeNames formats node IDs as a hostlist.
func (v *Jobs) nodeNames(ids []job.NodeID) string {
	names := make([]string, 0, len(ids))
	for _, id := range ids {
		if n := v.snap.Node(id); n != nil {
			names = append(names, n.Name)
		}
	}
	hostlist.Sort(names)
	return hostlist.Compress(names)
}

func firstItem(list string) string {
	name, _, _ := strings.Cut(list, ",")
	return name
}

func timeLimit(j *job.Job, terms *job.Terms) job.Minutes {
	switch {
	case j.Request.Timing.ZeroLimit:
		return 0
	case j.Times.Limit != 0, j.Times.LimitEnd != 0:
		return j.Times.Limit // 0 if the limit was set to zero while it ran
	}
	return terms.Limit
}

// BootingNodes returns the nodes that a job waits for because they are powering up, have not
// started to power up, or are getting its devices ready.
func BootingNodes(snap *state.Snapshot, j *job.Job) []job.NodeID {
	if !j.State.IsActive() || !j.IsBooting() {
		return nil
	}
	var booting []job.NodeID
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		if n := snap.Node(share.Node); n != nil && share.HoldsResources() && (n.IsOff() || state.AwaitsDevices(n, share)) {
			booting = append(booting, n.ID)
		}
	}
	return booting
}
