// Package lifecycle decides what an interruption leads to. It holds the table of causes, their precedence and the retry
// budgets. All functions are pure; package state carries out their decisions.
package lifecycle

import (
	"time"

	"muster/job"
)

// Rule says how the interruptions with one cause are treated.
type Rule struct {
	// Outcome and Reason are recorded for an attempt that the cause ends. A job.Cancel overrides them.
	Outcome job.State
	Reason  job.Reason
	// InPlace means that a job whose --on-node-fail allows it keeps its allocation.
	InPlace bool
	Requeue RequeueRule
	Budget  Budget
	// A requeued job is held after HoldAfter endings in a row, if these span at least HoldSpan. The causes of a
	// budget that have the same limit count together. 0 means never.
	HoldAfter uint32
	HoldSpan  time.Duration
	// KeepsPlace means that a requeued job keeps its place in the queue, and its age priority.
	KeepsPlace bool
	IsIncident bool
	Text       string // for docs/reference/interruptions.md

	rank rank
}

// RequeueRule is the condition under which a job that does not recover in place returns to the queue.
type RequeueRule uint8

// Conditions for a requeue. Event.Requested satisfies each of them.
const (
	OnRequest RequeueRule = iota
	IfWarned              // it has --checkpoint-signal, has run, and allows requeues
	IfAllowed             // it allows requeues
	IfUnrun               // also if it does not, as long as nothing of it has run
)

// Budget is a bound on the retries for a group of causes.
type Budget uint8

// Budgets.
const (
	// Free causes are not limited. The job has run up to them, so they end any series of failures.
	Free Budget = iota
	// Neutral causes are not limited either. They may be the consequence of a failure, so they end no series.
	Neutral
	// Faults of the cluster may interrupt a job --max-restarts times in a row.
	Faults
	// Own endings may restart a job --max-restarts times in its life.
	Own
	// Launches are limited only by Rule.HoldAfter. Nothing has run, so they end no series.
	Launches
)

// rank orders simultaneous causes; see Supersedes.
type rank uint8

const (
	rankResize rank = iota + 1
	rankDrain
	rankProgram
	rankFault
	rankLaunch
	rankLimit
	rankPreemption
	rankRequest
)

// Supersedes is the rule of precedence. It reports whether a cause replaces an earlier one of the same attempt, which
// may be 0: the higher rank wins, and within a rank the first cause, except that the last request wins.
func Supersedes(cause, earlier job.Cause) bool {
	return rules[cause].rank > rules[earlier].rank || rules[cause].rank == rankRequest
}

const (
	// maxFaults is Slurm's default MaxBatchRequeue. The job may be what breaks its nodes.
	maxFaults = 5
	// maxLosses is for the loss of whole nodes, which an outage explains more often than the job does.
	maxLosses = 20
	// maxLaunchFailures is for launches that fail for a reason of the job's own.
	maxLaunchFailures = 3
)

var rules = [...]Rule{
	job.CauseResize: {
		rank: rankResize, Outcome: job.Cancelled, InPlace: true, Requeue: IfAllowed, Budget: Neutral,
		Text: "An elastic job stops to change its size.",
	},
	job.CauseDrain: {
		rank: rankDrain, Outcome: job.Cancelled, InPlace: true, Requeue: IfWarned, Budget: Neutral, KeepsPlace: true, IsIncident: true,
		Text: "The job stops after a warning to leave a node that is drained or degraded.",
	},

	job.CauseHang:  programRule("The job shows no progress within `--hang-timeout`."),
	job.CauseCrash: programRule("The script of a job with `--restart-on-failure` fails on healthy nodes."),

	job.CauseHealthCheck:   faultRule(maxFaults, "A health check finds a fault of a node, or of one of the job's devices."),
	job.CauseNodeFault:     faultRule(maxFaults, "A node reports that it cannot keep the job running."),
	job.CauseFreeze:        faultRule(maxFaults, "The job fails after its node had frozen it."),
	job.CauseNodeChange:    faultRule(maxFaults, "The job fails after its `--node-change-signal`."),
	job.CauseNotResponding: faultRule(maxLosses, "A node stops sending heartbeats."),
	job.CauseReboot:        faultRule(maxLosses, "A node restarts, or loses its state."),
	job.CauseNodeDown:      faultRule(0, "An administrator sets a node down, or removes it."),
	job.CauseNodeStop: {
		rank: rankFault, Outcome: job.NodeFail, Reason: job.ReasonNodeDown, InPlace: true, Requeue: IfAllowed,
		Budget: Neutral, KeepsPlace: true, IsIncident: true,
		Text: "A node in a container is stopped, as when its pod is evicted, before the job has left.",
	},

	job.CauseRejection: {
		rank: rankLaunch, Outcome: job.NodeFail, Reason: job.ReasonNodeDown, InPlace: true, Requeue: IfUnrun, KeepsPlace: true,
		Budget: Launches, HoldAfter: maxLosses, HoldSpan: 24 * time.Hour,
		Text: "A node cannot launch the job, for a reason of its own.",
	},
	job.CauseBootFailure: {
		rank: rankLaunch, Outcome: job.NodeFail, Reason: job.ReasonNodeDown, Requeue: IfUnrun, KeepsPlace: true,
		Budget: Launches, HoldAfter: maxLosses,
		Text: "A node fails to boot for the job.",
	},
	job.CauseLaunchFailure: {
		rank: rankLaunch, Outcome: job.Failed, Reason: job.ReasonJobLaunchFailure, Requeue: IfAllowed,
		Budget: Launches, HoldAfter: maxLaunchFailures,
		Text: "The job cannot be launched.",
	},
	job.CauseProlog: {
		rank: rankLaunch, Outcome: job.Failed, Reason: job.ReasonJobLaunchFailure, Requeue: IfAllowed, Budget: Launches, HoldAfter: 1,
		Text: "A node's prolog fails. Where the cluster does not hold jobs for that, it counts as `launch_failure`.",
	},
	job.CauseControllerProlog: {
		rank: rankLaunch, Outcome: job.Cancelled, Requeue: IfAllowed, Budget: Launches,
		Text: "`PrologSlurmctld` fails.",
	},

	job.CauseTimeLimit: {
		rank: rankLimit, Outcome: job.Timeout, Reason: job.ReasonTimeLimit, Requeue: IfWarned, Budget: Own,
		Text: "The job reaches its time limit, or stops after the warning of it.",
	},
	job.CauseUsageLimit: {
		rank: rankLimit, Outcome: job.Timeout, Requeue: IfWarned, KeepsPlace: true,
		Text: "The job uses up a budget, `GrpTRESMins`, `GrpWall` or `MaxTRESMins`. A requeued job waits until the limit allows it.",
	},
	job.CauseOverLimit: {rank: rankLimit, Outcome: job.Failed, Text: "The job exceeds a limit on a node, such as that on scratch space."},
	job.CauseSnapshot:  {rank: rankLimit, Outcome: job.Failed, Text: "A node cannot show the job its snapshot, or no longer can."},
	job.CauseCulprit:   {rank: rankLimit, Outcome: job.Failed, Text: "A GPU error follows the job to another device."},

	job.CausePreemption: {
		rank: rankPreemption, Outcome: job.Preempted, Requeue: IfWarned, KeepsPlace: true,
		Text: "The job is preempted. The preemption mode may request a requeue.",
	},

	job.CauseExitCode:  {rank: rankRequest, Text: "The script exits with a status in `requeue_exit` or `requeue_exit_hold`."},
	job.CauseComponent: {rank: rankRequest, Budget: Neutral, Text: "Another component of a heterogeneous job is requeued, or has failed."},
	job.CauseRequeue:   {rank: rankRequest, Outcome: job.Cancelled, Text: "`scontrol requeue`, unless it answers a checkpoint warning."},
	job.CauseCancel:    {rank: rankRequest, Outcome: job.Cancelled, Text: "`scancel`, or the controller ends the job, as at its `--deadline`."},
}

func faultRule(holdAfter uint32, text string) Rule {
	return Rule{
		rank: rankFault, Outcome: job.NodeFail, Reason: job.ReasonNodeDown, InPlace: true, Requeue: IfAllowed,
		Budget: Faults, HoldAfter: holdAfter, IsIncident: true, Text: text,
	}
}

func programRule(text string) Rule {
	return Rule{rank: rankProgram, Outcome: job.Failed, InPlace: true, Requeue: IfAllowed, Budget: Own, IsIncident: true, Text: text}
}

// RuleFor returns the rule for a cause, or the zero value for 0.
func RuleFor(c job.Cause) Rule { return rules[c] }

// IncidentCauses returns the causes that an incident can have.
func IncidentCauses() []job.Cause {
	var causes []job.Cause
	for c := range rules {
		if rules[c].IsIncident {
			causes = append(causes, job.Cause(c))
		}
	}
	return causes
}
