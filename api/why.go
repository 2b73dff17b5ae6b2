package api

import (
	"muster/internal/progress"
	"muster/job"
)

// WhyRequest asks for the explanation of a job (muster why).
type WhyRequest struct {
	Job  JobRef `wire:"1"`
	Zone string `wire:"2"` // the caller's IANA time zone; "" selects the cluster's
}

// WhyReply explains a job in any state. Unknown times are 0.
type WhyReply struct {
	Job     string      `wire:"1"` // job ID as squeue prints it
	State   job.State   `wire:"2"`
	Reasons []WhyReason `wire:"3"` // the decisive reason comes first
	Ahead   uint32      `wire:"4"` // number of jobs ahead in the queue
	// Planned is the start that squeue shows. It assumes that all jobs use their full time limits,
	// so it is the latest start unless the job is overtaken in the queue.
	Planned     job.Time        `wire:"5"`
	Nodes       string          `wire:"6"` // hostlist of the planned nodes
	Blockers    []WhyBlocker    `wire:"7"` // jobs without which it would start earlier, by end time
	Suggestions []WhySuggestion `wire:"8"` // changes that would each let the job start sooner
	Zone        string          `wire:"9"` // see WhyRequest
	Now         job.Time        `wire:"10"`
	// NotBefore is the begin time of a job without a planned start, or the start of its advance
	// reservation. squeue shows it in place of a planned start.
	NotBefore    job.Time `wire:"11"`
	Unplanned    string   `wire:"12"` // why the job has no planned start, if the reasons do not say
	Never        bool     `wire:"13"` // it cannot start unless its request or the configuration changes
	MoreBlockers uint32   `wire:"14"` // blockers that are not listed: too many, or private
	// Preemption is set if the previous attempt was preempted.
	Preemption *WhyPreemption `wire:"15"`
	Postponed  string         `wire:"16"` // cause of the last postponement of the planned start
	// Tentative is set if Planned is only a forecast, because the job is beyond the reservation depth.
	Tentative bool `wire:"151"`
	// IsPartial is set if the scheduler's analysis has not finished. The reply then has the reasons and the start from
	// the last plan, but not Ahead, Never, Likely, Claim, Shortness, Turn, blockers, victims, reservations or suggestions.
	IsPartial bool `wire:"21"`
	// Shortness is the job's points for shortness, out of MaxShortness. That is 0 if the factor does not apply.
	Shortness    uint32 `wire:"152"`
	MaxShortness uint32 `wire:"153"`
	// Turn is the place of the job's user among the waiting users, from 1. It is 0 unless users take turns.
	Turn uint32 `wire:"154"`
	// Pipeline is set if dependencies connect the job with others.
	Pipeline *WhyPipeline `wire:"380,since=2"`
	// Booting is the hostlist of the nodes that an allocated job waits for until they have powered up.
	Booting string `wire:"230"`
	// Likely is the wait from Now that is predicted from past run times. It ends by Latest.
	Likely job.WaitRange `wire:"90"`
	// Recovery is set for a running job with a recovery in progress.
	Recovery *JobRecovery `wire:"113"`
	// Degraded is the hostlist of the nodes that a running job should leave. MoveDeadline is set once it has
	// been asked to; see job.Job.MoveDeadline.
	Degraded      string   `wire:"70"`
	MoveDeadline  job.Time `wire:"71"`
	MissingSpares uint32   `wire:"72"`
	// Elastic is set for a job with --elastic that has started, even if it has ended.
	Elastic *JobElastic `wire:"290"`
	// Claim is set for a pending job, and Standing for a running one, if guarantees concern it.
	Claim       *job.Claim    `wire:"17"`
	Standing    *job.Standing `wire:"18"`
	Victims     []WhyVictim   `wire:"19"`
	MoreVictims uint32        `wire:"20"` // victims that are not listed: too many, or private
	// Waits is set for a job with an allocation that waits for some of its nodes.
	Waits *NodeWaits `wire:"75"`
	// Staging is set for a job that is staging, or whose results were not saved.
	Staging *WhyStaging `wire:"160"`
	// Reservations lists the advance reservations without which a pending job would start earlier, unless they
	// are private. AwaitsReservations is set if they are the decisive reason.
	Reservations       []WhyReservation `wire:"180"`
	AwaitsReservations bool             `wire:"181"`
	// Activity is set for a job that holds nodes.
	Activity *WhyActivity `wire:"182"`
	// Ended explains a job that has ended. It is nil for any other.
	Ended *WhySummary `wire:"185"`
	// Trouble is what has gone wrong so far with a job that has not ended; see why.Trouble.
	Trouble *WhySummary `wire:"187"`
	// FailedTasks has a line for each cause for which tasks of an unfinished array have failed.
	FailedTasks []string `wire:"186"`
	// OutsideUses lists some of the GPUs that are used outside Muster: those that a pending job could otherwise get, or
	// that a running job holds. MoreOutsideUses counts the rest, which are too many or private.
	OutsideUses     []OutsideUse `wire:"22"`
	MoreOutsideUses uint32       `wire:"23"`
	// Endpoint is set for a replica of a service and a job with --expose.
	Endpoint *JobEndpoint `wire:"275"`
	// Snapshot is set if the job has one, and the caller may read its script.
	Snapshot *job.Snapshot `wire:"390,since=2"`
	// ShortShare is set if the job, or another of its tasks or components, has started with a short share.
	ShortShare *job.ShortShare `wire:"24,since=2"`
}

// WhySummary is the core of the explanation of a job in any state. All text is printable, without line breaks.
type WhySummary struct {
	Cause    string `wire:"1"` // stable identifier, such as "out_of_memory" or "unknown"
	Title    string `wire:"2"` // the cause in a few words
	Sentence string `wire:"3"` // the cause in one sentence
	// IsLikely is set if the evidence suggests the cause without proving it. Sentence then says so.
	IsLikely  bool     `wire:"4"`
	Evidence  []string `wire:"5"` // sentences
	NextSteps []string `wire:"6"` // sentences
	// FirstFailure is the process at fault, or nil if there is none. Output holds the relevant lines of its output, if
	// the caller may read them.
	FirstFailure *WhyFailure `wire:"7"`
	Output       []string    `wire:"8"`
	// IsExample is set if FirstFailure and Output are those of one task of an array.
	IsExample bool `wire:"9"`
}

// WhyFailure identifies the first process of a job to fail.
type WhyFailure struct {
	Step     string   `wire:"1"` // as sacct prints it; "" for the script and its children
	Launcher string   `wire:"2"` // such as "torchrun", if Rank is one of its ranks and not a task
	Rank     *uint32  `wire:"3"` // nil for the script itself
	Node     string   `wire:"4"` // "" if it is not known
	At       job.Time `wire:"5"`
	ExitCode uint32   `wire:"6"`
	Signal   uint8    `wire:"7"`
}

// WhyReservation is an occurrence of an advance reservation.
type WhyReservation struct {
	Name          string   `wire:"1"`
	Start         job.Time `wire:"2"`
	End           job.Time `wire:"3"` // 0 if it has none
	IsMaintenance bool     `wire:"4"`
	Recurs        bool     `wire:"5"`
	Comment       string   `wire:"6,since=2"`
}

// WhyStaging describes a job's staging, and the files that it has left on its nodes.
type WhyStaging struct {
	Nodes    string   `wire:"1"` // hostlist of the nodes that are still copying; "" if none is
	IsOut    bool     `wire:"2"` // they copy results
	Deadline job.Time `wire:"3"` // of the stage-out
	// Unsaved describes the first of UnsavedNodes, which is a hostlist.
	Unsaved      *job.UnsavedResults `wire:"4"`
	UnsavedNodes string              `wire:"5"`
	Transfers    []Transfer          `wire:"180"` // of some of Nodes
	Leftovers    *job.Leftovers      `wire:"6,since=2"`
}

// Transfer is the progress of a job's staging on one node.
type Transfer struct {
	Node   string          `wire:"1"`
	IsOut  bool            `wire:"2"`
	Path   string          `wire:"3"` // the source of a stage-in, or the destination of a stage-out
	Status progress.Status `wire:"4"`
}

// Label names the transfer for a display.
func (t *Transfer) Label() string {
	if t.IsOut {
		return "stage-out from " + t.Node + " to " + t.Path
	}
	return "stage-in of " + t.Path + " on " + t.Node
}

// TransfersReply lists the transfers of a job on some of the nodes that are staging.
type TransfersReply struct {
	Transfers []Transfer `wire:"1"`
}

// WhyPreemption describes the preemption of a job's previous attempt.
type WhyPreemption struct {
	At    job.Time         `wire:"1"`
	By    string           `wire:"2"` // such as "job 12_3", or "another job" if it is private
	Cause job.PreemptCause `wire:"3"`
}

// NodeWaits lists the nodes of a job that hold it up, as hostlists.
type NodeWaits struct {
	Silent  string `wire:"1"` // not responding
	Absent  string `wire:"2"` // the daemon is stopped or starting
	Lease   uint32 `wire:"4"` // the job's lease in seconds; 0 if it has none
	InPlace bool   `wire:"5"` // the job replaces failed nodes

	// Freezing are down, and hold the job until they must have frozen it, which takes FreezeAfter seconds of silence.
	Freezing    string `wire:"6,since=2"`
	FreezeAfter uint32 `wire:"7,since=2"`
	// Unproven are down, and hold the job until there is proof that it has stopped there, for the reason in ProofCause.
	Unproven   string     `wire:"8,since=2"`
	ProofCause ProofCause `wire:"9,since=2"`
}

// ProofCause says why the silence of a node does not show that it has frozen a job.
type ProofCause uint8

// The causes.
const (
	ProofForPartition ProofCause = iota + 1 // since version 2; the partition's fence asks for it
	ProofForOutage                          // since version 2; half of the witnesses are silent
	ProofForVersion                         // since version 2; the node does not freeze this attempt
)

// Latest returns Planned if it is the job's latest start, and 0 if it is a forecast or shorter jobs or other users may go first.
func (r *WhyReply) Latest() job.Time {
	if r.Tentative || r.IsPartial || r.Shortness < r.MaxShortness || r.Turn > 0 {
		return 0
	}
	return r.Planned
}

// NeedsNodes reports whether the job has started and needs other or further nodes. Reasons then says why it
// does not have them.
func (r *WhyReply) NeedsNodes() bool {
	mayGrow := r.State == job.Running && r.Elastic != nil && r.Elastic.Size < r.Elastic.MaxNodes
	return r.Recovery != nil || r.Degraded != "" || r.MissingSpares > 0 || mayGrow
}

// WhyReason is one constraint that keeps a job pending.
type WhyReason struct {
	Reason job.Reason `wire:"1"`
	Detail string     `wire:"2"`
}

// WhyBlocker is a running job, or a pending job ahead in the queue, that has resources which the
// explained job needs. Fields 1 and 3 are reserved.
type WhyBlocker struct {
	Start   job.Time `wire:"2"` // planned start of a pending job
	Job     string   `wire:"4"` // job ID as squeue prints it
	Running bool     `wire:"5"`
	Nodes   string   `wire:"6"` // hostlist
	End     job.Time `wire:"7"` // when it reaches its time limit
	Holds   string   `wire:"8"` // its share of a limit or of licenses, such as "8 GPUs of the limit"
	// Obstacles says why it is neither reclaimed nor moved for a job within its guarantee.
	Obstacles []job.Obstacle `wire:"9"`
}

// WhySuggestion is a change to a job's request and the start time that it would give.
type WhySuggestion struct {
	Change   string   `wire:"1"`
	Start    job.Time `wire:"2"`
	Reclaims bool     `wire:"3"` // running jobs would make way for it
}

// WhyVictim is a running job that will be preempted for the explained job.
type WhyVictim struct {
	Job     string   `wire:"1"`   // job ID as squeue prints it
	At      job.Time `wire:"2"`   // when it will be signaled; 0 if that is imminent
	Moved   bool     `wire:"3"`   // it will restart on other nodes at once
	Shrinks bool     `wire:"290"` // it is elastic, and gives up only some nodes
}
