package views

import (
	"cmp"
	"slices"
	"strings"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/why"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/job"
	"muster/slurm/format"
	"muster/state"
)

// jobSummarizer builds job summaries for one request. Reasons, planned starts and GPU utilization are
// complete only on the leader.
type jobSummarizer struct {
	request *service.Request
	snap    *state.Snapshot
	records *readmodel.Jobs
	loads   *readmodel.Loads
	usage   service.Visibility
	now     job.Time
}

func newJobSummarizer(core service.Core, r *service.Request, snap *state.Snapshot) *jobSummarizer {
	return &jobSummarizer{
		request: r, snap: snap, records: readmodel.NewJobs(core, snap, api.JobResources), loads: readmodel.NewLoads(core, snap),
		usage: r.Visibility(snap, "usage"), now: core.Now(),
	}
}

// summarize describes a job of the snapshot or the ledger. The caller must check that the job is visible.
func (s *jobSummarizer) summarize(j *job.Job) v1.JobSummary {
	record := s.records.Record(j)
	hasStarted := j.State != job.Pending && j.Alloc != nil
	resources := record.Requested
	if hasStarted {
		resources = j.Listed().Resources()
	}
	summary := v1.JobSummary{
		JobID:      uint32(j.ID),
		Name:       record.Name,
		User:       record.Owner.User,
		Account:    record.Account,
		Partition:  record.Partition,
		State:      job.StateName(record.State, record.Flags, false),
		Finished:   s.hasFinished(j),
		HetJobID:   uint32(j.Het.Leader),
		Held:       record.Held.IsHeld() && !j.IsTerminal(),
		Priority:   record.Priority,
		Restarts:   record.Attempt,
		Nodes:      record.Nodes,
		NodeCount:  record.Count.Nodes,
		CPUs:       record.Count.CPUs,
		GPUs:       readmodel.GPUsOf(&resources),
		Memory:     convert.MiB(resources.MemoryMB),
		SubmitTime: convert.Time(record.Times.Submit),
		CanModify:  s.request.CanModify(s.snap, []*job.Job{j}),
	}
	setSummaryID(&summary, j, record)
	if record.Reason != job.ReasonNone {
		summary.Reason = record.Reason.String()
		summary.ReasonText = describeReason(record.Reason)
	}
	switch {
	case j.HasOutcome():
		summary.Cause, summary.ReasonText = why.CauseOf(j, readmodel.MayQuoteOutput(s.snap, s.request, j))
	case j.State != job.Pending:
	case s.records.Reason(j) == job.ReasonJobLaunchFailure:
		summary.Reason = job.ReasonJobLaunchFailure.String()
		summary.ReasonText = why.HeldAfterFailure + ": " + english.Truncate(cmp.Or(j.Attempt.Result.SystemComment, j.FaultSummary()), 200)
	case j.Flags&job.SpecialExit != 0:
		summary.ReasonText = "Held after a special exit"
	case record.Reason == job.ReasonReqNodeNotAvail && record.Detail != "": // such as "Reserved for maintenance"
		summary.ReasonText += ": " + english.Truncate(strings.TrimPrefix(record.Detail, record.Reason.String()+", "), 200)
	}
	if limit := record.Times.Limit; limit != job.Unlimited {
		summary.TimeLimit = convert.Duration(limit.Duration())
	}
	if j.State == job.Pending {
		summary.PlannedStartTime = convert.Time(record.Times.Planned)
	}
	if j.State.HasEnded() {
		summary.EndTime = convert.Time(j.Times.End)
	}
	if !hasStarted {
		return summary
	}
	summary.StartTime = convert.Time(j.Times.Start)
	summary.Elapsed = v1.Seconds(record.Times.RunSeconds(record.State, s.now))
	summary.GPUUtilizationPercent = s.gpuUtilization(j)
	if s.usage.CanSeeJob(j) {
		count, seconds := s.loads.IdleGPUs(j)
		summary.IdleGPUs, summary.IdleTime = count, v1.Seconds(seconds)
	}
	summary.CanRequeue = j.Request.Requeue && !j.Request.Interactive && !j.Imported && s.snap.Job(j.ID) != nil
	if j.State.HasEnded() {
		summary.ExitCode = new(j.Attempt.Result.ExitCode)
		summary.Signal = j.Attempt.Result.Signal
	}
	return summary
}

// standForArray makes the summary of task j that of its whole array.
func (s *jobSummarizer) standForArray(summary *v1.JobSummary, j *job.Job) {
	summary.ID = j.Array.JobID.String()
	summary.ArrayJobID = 0
	summary.Finished = summary.Finished && (j.Imported || s.isWholeJobTerminal(j.Array.JobID))
}

// hasFinished reports whether j and any other components are terminal. Only the state can tell: a record of the ledger
// describes one period, and a job that has left the state never runs again.
func (s *jobSummarizer) hasFinished(j *job.Job) bool {
	if j.Imported {
		return true
	}
	isUnfinished := func(id job.ID) bool {
		live := s.snap.Job(id)
		return live != nil && !live.IsTerminal()
	}
	if isUnfinished(j.ID) || slices.ContainsFunc(j.Het.IDs, isUnfinished) {
		return false
	}
	return j.Het.Leader == 0 || s.isWholeJobTerminal(j.Het.Leader)
}

func (s *jobSummarizer) isWholeJobTerminal(id job.ID) bool {
	records, _ := service.ResolveWholeJob(s.snap, id)
	return !slices.ContainsFunc(records, func(j *job.Job) bool { return !j.IsTerminal() })
}

func setSummaryID(summary *v1.JobSummary, j *job.Job, record *api.JobRecord) {
	if record.Array.Pending == "" {
		summary.ID = string(format.AppendJobID(nil, record))
		summary.ArrayJobID = uint32(j.Array.JobID)
		return
	}
	summary.ID = j.Array.JobID.String()
	summary.PendingTasks = format.PendingTasks(record, false)
	summary.PendingTaskCount = j.Array.Pending.Len()
}

// gpuUtilization returns the mean utilization of a started job's GPUs in percent, or nil if it is unknown
// or private.
func (s *jobSummarizer) gpuUtilization(j *job.Job) *float64 {
	if !s.usage.CanSeeJob(j) {
		return nil
	}
	if j.State.IsActive() {
		load := s.loads.Job(j).Load.GPUs
		if load.Measured == 0 {
			return nil
		}
		return new(float64(load.UtilizationSum) / float64(load.Measured))
	}
	usage := j.Alloc.GPUUsage
	if usage == nil || usage.MeasuredMS == 0 {
		return nil
	}
	return new(100 * float64(usage.UsedMS) / float64(usage.MeasuredMS))
}

var reasonTexts = map[job.Reason]string{
	job.ReasonNone:                     "Not yet considered by the scheduler",
	job.ReasonPriority:                 "Behind jobs with higher priority",
	job.ReasonResources:                "Waiting for free resources",
	job.ReasonDependency:               "Waiting for another job",
	job.ReasonDependencyNeverSatisfied: "Its dependency can never be satisfied",
	job.ReasonJobHeldUser:              "Held by its user",
	job.ReasonJobHeldAdmin:             "Held by an administrator",
	job.ReasonJobHoldMaxRequeue:        "Held after too many requeues",
	job.ReasonBeginTime:                "Waiting for its begin time",
	job.ReasonLicenses:                 "Waiting for licenses",
	job.ReasonReservation:              "Waiting for its reservation",
	job.ReasonReservationDeleted:       "Its reservation was deleted",
	job.ReasonReservationInvalid:       "Its reservation is invalid",
	job.ReasonReqNodeNotAvail:          "Required nodes are unavailable",
	job.ReasonNodeDown:                 "A node is down",
	job.ReasonBadConstraints:           "No nodes match its constraints",
	job.ReasonConstraints:              "Waiting for nodes that match its constraints",
	job.ReasonPartitionDown:            "The partition is down",
	job.ReasonPartitionInactive:        "The partition is inactive",
	job.ReasonPartitionNodeLimit:       "Outside the partition's node limits",
	job.ReasonPartitionTimeLimit:       "Exceeds the partition's time limit",
	job.ReasonPartitionConfig:          "The partition cannot run it",
	job.ReasonMaxMemPerLimit:           "Exceeds the memory limit",
	job.ReasonJobArrayTaskLimit:        "At the array's limit on running tasks",
	job.ReasonProlog:                   "The prolog is running",
	job.ReasonCleaning:                 "The previous attempt is cleaning up",
	job.ReasonSchedDefer:               "Scheduling is deferred",
	job.ReasonMpiPortsBusy:             "Waiting for MPI ports",
	job.ReasonInvalidAccount:           "Its account is invalid",
	job.ReasonInvalidQOS:               "Its QOS is invalid",
	job.ReasonAccountNotAllowed:        "The partition does not allow its account",
	job.ReasonQOSNotAllowed:            "The partition does not allow its QOS",
	job.ReasonAccountingPolicy:         "Blocked by an accounting policy",
	job.ReasonAssocBudgetLimit:         "The budget is used up",
	job.ReasonAssocGuaranteeLimit:      "Exceeds the account's guarantee",
	job.ReasonJobLaunchFailure:         why.HeldAfterFailure,
	job.ReasonSystemFailure:            "System failure",
	job.ReasonNonZeroExitCode:          "Exited with an error",
	job.ReasonRaisedSignal:             "Killed by a signal",
	job.ReasonTimeLimit:                "Reached its time limit",
	job.ReasonInactiveLimit:            "Inactive for too long",
	job.ReasonDeadLine:                 "Cannot finish by its deadline",
	job.ReasonOutOfMemory:              "Ran out of memory",
}

// limitSubjects maps a part of the name of a limit's reason to the limited quantity. The first match
// applies.
var limitSubjects = [][2]string{
	{"gres", "GPU or GRES "}, {"cpu", "CPU "}, {"mem", "memory "}, {"node", "node "}, {"license", "license "},
	{"billing", "billing "}, {"wall", "time "}, {"time", "time "}, {"jobs", "job "},
}

// describeReason returns a short phrase for why a job is pending or why it ended.
func describeReason(reason job.Reason) string {
	if text, ok := reasonTexts[reason]; ok {
		return text
	}
	name := strings.ToLower(reason.String())
	var owner string
	switch {
	case strings.HasPrefix(name, "assoc"):
		owner = "the account"
	case strings.HasPrefix(name, "qos"), strings.HasSuffix(name, "peraccount"), strings.HasSuffix(name, "peruser"):
		owner = "the QOS"
	default:
		return reason.String()
	}
	limited, _, _ := strings.Cut(name, "per") // as in AssocMaxCpuPerNode
	for _, subject := range limitSubjects {
		if strings.Contains(limited, subject[0]) {
			return "Blocked by a " + subject[1] + "limit of " + owner
		}
	}
	return "Blocked by a limit of " + owner
}
