package job

import "slices"

// NodeFailAction is the response to the failure of one of a job's nodes (--on-node-fail).
type NodeFailAction uint8

// Node failure actions. The values are persisted; never reorder them.
const (
	// NodeFailDefault is Slurm's behavior: the job is requeued if it may be.
	NodeFailDefault NodeFailAction = iota
	// NodeFailRequeue returns the job to the queue.
	NodeFailRequeue
	// NodeFailRestartJob replaces the node and runs the batch script again.
	NodeFailRestartJob
	// NodeFailRestartStep replaces the node, and srun launches its step again.
	NodeFailRestartStep
	// NodeFailContinue replaces the node and signals the job, whose steps keep running.
	NodeFailContinue
	// NodeFailFail ends the job as NODE_FAIL.
	NodeFailFail
)

// nodeFailActionNames maps each action to its value of --on-node-fail.
var nodeFailActionNames = [...]string{
	NodeFailRequeue:     "requeue",
	NodeFailRestartJob:  "restart-job",
	NodeFailRestartStep: "restart-step",
	NodeFailContinue:    "continue",
	NodeFailFail:        "fail",
}

// String returns the action's value of --on-node-fail, or "" for the default or an unknown action.
func (a NodeFailAction) String() string {
	if int(a) >= len(nodeFailActionNames) {
		return ""
	}
	return nodeFailActionNames[a]
}

// ParseNodeFailAction returns the action for a value of --on-node-fail, and whether there is one.
func ParseNodeFailAction(name string) (NodeFailAction, bool) {
	i := slices.Index(nodeFailActionNames[:], name)
	return NodeFailAction(max(i, 0)), i > 0
}

// IsInPlace reports whether the job keeps its healthy nodes, and stays RUNNING, while a failed node
// is replaced.
func (a NodeFailAction) IsInPlace() bool {
	return a == NodeFailRestartJob || a == NodeFailRestartStep || a == NodeFailContinue
}

// RecoveryOptions are the options that control how a job survives a node failure.
type RecoveryOptions struct {
	OnNodeFail NodeFailAction `wire:"1"`
	// SpareNodes is the number of nodes that the job holds in addition to Size (--spare-nodes); see
	// Request.TotalSpares.
	SpareNodes uint32 `wire:"2"`
	// SpareWait is the number of seconds to wait for a replacement node (--spare-wait). nil selects
	// the cluster's default.
	SpareWait *uint32 `wire:"3"`
	// MaxRestarts is --max-restarts; see lifecycle.Budget. nil selects the
	// cluster's default.
	MaxRestarts *uint32 `wire:"4"`
	// NodeChangeSignal is --node-change-signal, of which only Number and Shell are used. Number 0 selects
	// SIGWINCH for both the script and the tasks.
	NodeChangeSignal Signal `wire:"11"`

	// HangTimeout is the number of seconds without progress after which the job counts as hung
	// (--hang-timeout). 0 disables hang detection.
	HangTimeout uint32 `wire:"15"`
	// StartupTimeout is --startup-timeout in seconds, or 0 for the default; see StartupSeconds.
	StartupTimeout uint32       `wire:"16"`
	Progress       ProgressSign `wire:"17"`
	ProgressFile   string       `wire:"18"` // a filename pattern; set only if Progress is ProgressFile

	OnStraggler StragglerAction `wire:"23"`

	// RestartOnFailure restarts the script in place if it fails on healthy nodes (--restart-on-failure).
	RestartOnFailure bool `wire:"80"`

	// Elastic lets the job shrink and grow within its range of nodes (--elastic).
	Elastic bool `wire:"290"`

	// CheckpointSignal is --checkpoint-signal, or the zero value without that option. Its Number is 0
	// if the job is warned only through its checkpoint file.
	CheckpointSignal Signal `wire:"27"`

	// IsActionImplied and IsSignalImplied mean that OnNodeFail and CheckpointSignal follow from other options.
	IsActionImplied bool `wire:"28"`
	IsSignalImplied bool `wire:"29"`
}

// NodeFailAction returns the action that applies to the job's current attempt.
func (j *Job) NodeFailAction() NodeFailAction {
	if j.Alloc != nil && j.Alloc.AutoResume {
		return NodeFailRestartStep
	}
	return j.Request.Recovery.OnNodeFail
}

// ForbidsScriptRestart reports whether a running job must end instead of running its script again. A
// step that enables auto-resume cannot override --no-requeue.
func (j *Job) ForbidsScriptRestart() bool { return j.Alloc.AutoResume && !j.Request.Requeue }

// MayEscalateRecovery reports whether a job that waits to restart a step may restart its script instead.
// The new attempt can use nodes that have left the current attempt.
func (j *Job) MayEscalateRecovery() bool {
	return j.IsRecovering() && j.Alloc.Recovery.Phase == RecoveryReplacing && j.CanReuseNodes()
}

// CanReuseNodes reports whether a recovery of a running job can use a node that has left the current attempt,
// which takes a restart of the script.
func (j *Job) CanReuseNodes() bool {
	action := j.NodeFailAction()
	mayEscalate := action == NodeFailRestartStep && !j.Request.Interactive && j.Request.Requeue
	return action == NodeFailRestartJob || mayEscalate || j.Alloc.Recovery.StopsAllNodes()
}

// IsUndisturbed reports whether the job is running, and is not starting, ending or recovering.
func (j *Job) IsUndisturbed() bool {
	return j.State == Running && j.Attempt.Cancel == nil && j.Flags&Configuring == 0 && !j.IsRecovering()
}

// IsMoving reports whether the scheduler keeps a place free for the job; see Job.MoveDeadline.
func (j *Job) IsMoving(now Time) bool { return now < j.MoveDeadline }

// RecoveryPhase is the stage of a recovery in place.
type RecoveryPhase uint8

// Recovery phases. The values are persisted; never reorder them.
const (
	// RecoveryChecking follows a failure of the batch script. The nodes clean up and report their health.
	// If all are healthy, the job ends with the script's exit status.
	RecoveryChecking RecoveryPhase = iota + 1
	// RecoveryRestarting stops the attempt on all nodes. The next attempt starts in the same
	// allocation once the failed nodes are replaced.
	RecoveryRestarting
	// RecoveryReplacing stops the attempt only on the failed nodes. It continues on the others.
	RecoveryReplacing
)

// Recovery is the state of a recovery in place. The job stays RUNNING throughout, so it keeps its
// start time, time limit and healthy nodes.
type Recovery struct {
	Phase RecoveryPhase `wire:"1"`
	Since Time          `wire:"3"` // when the phase began
	// Fenced is set once no process of the attempt can still run on a node that had to stop it.
	Fenced bool `wire:"4"`
	// NotBefore is the end of the backoff.
	NotBefore Time `wire:"5"`
	// Deadline is when the job stops waiting: for its nodes to stop or, once Fenced is set, for
	// replacement nodes.
	Deadline Time `wire:"6"`
	// HasPreempted is set once a job has been terminated to free a replacement.
	HasPreempted bool `wire:"70"`
	// Suspects lists the nodes whose transient conditions have crashed the job, and that keep its data. Their shares
	// fail only once the job has replacements, or the conditions have lasted.
	Suspects []NodeID `wire:"75"`
	// Exit is the result of the batch script, or nil if it has not exited.
	Exit *Result `wire:"7"`
	// MissingResults accompanies Exit; see StageOutPhase.Missing.
	MissingResults []uint32 `wire:"8"`
}

// StopsAllNodes reports whether the attempt is being stopped on all nodes. r may be nil.
func (r *Recovery) StopsAllNodes() bool { return r != nil && r.Phase != RecoveryReplacing }

// IsChecking reports whether the cause of a script's failure is being determined. r may be nil.
func (r *Recovery) IsChecking() bool { return r != nil && r.Phase == RecoveryChecking }

// IsRecovering reports whether a recovery in place is in progress.
func (j *Job) IsRecovering() bool { return j.Alloc != nil && j.Alloc.Recovery != nil }

// Workers returns the shares that have a rank, which are all but the spares.
func (a *Allocation) Workers() []Share {
	end := len(a.Nodes)
	for end > 0 && a.Nodes[end-1].Spare {
		end--
	}
	return a.Nodes[:end]
}

// Spares returns the shares that are held as replacements for failed nodes.
func (a *Allocation) Spares() []Share { return a.Nodes[len(a.Workers()):] }

// Vacancies returns the indexes of the shares whose nodes have failed and are not yet replaced.
func (a *Allocation) Vacancies() []int {
	var indexes []int
	for i := range a.Nodes {
		if a.Nodes[i].HasFailed() && a.Nodes[i].isStaying() {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// AcceptsNode reports whether a node can join the allocation as a replacement. A node runs an
// attempt only once, so a node that has left can return only with the next attempt.
func (a *Allocation) AcceptsNode(id NodeID) bool {
	at := a.ShareIndex(id)
	if a.Recovery.StopsAllNodes() {
		return at < 0 || a.Nodes[at].HasFailed() && !a.Nodes[at].HoldsResources()
	}
	return at < 0 && a.NodeName(id) == ""
}

// MayShrinkTo reports whether a job can run on the nodes of next that have not failed.
func (j *Job) MayShrinkTo(next *Allocation) bool {
	var nodes, tasks uint32
	for _, s := range next.Workers() {
		if s.IsRetained() && !s.IsReturning() {
			nodes++
			tasks += s.Tasks
		}
	}
	if nodes == 0 {
		return false
	}
	if next.Recovery.Phase == RecoveryReplacing && j.NodeFailAction() == NodeFailContinue {
		return true
	}
	q := j.Request
	keepsTotals := tasks >= q.Size.Tasks && len(q.GRES.PerJob) == 0
	return q.AllowsSize(nodes) && keepsTotals
}

// DepartedNode is a node that has left an attempt. Its name remains for the records of its steps.
type DepartedNode struct {
	Node NodeID `wire:"1"`
	Name string `wire:"2"`
}

// AddDeparted records that the node of a share has left the attempt.
func (a *Allocation) AddDeparted(s *Share) {
	a.Departed = append(slices.Clip(a.Departed), DepartedNode{s.Node, s.Name})
}

// NodeName returns the name of a node that is in the allocation or has departed from it, or "" for any
// other node.
func (a *Allocation) NodeName(id NodeID) string {
	if at := a.ShareIndex(id); at >= 0 {
		return a.Nodes[at].Name
	}
	if at := slices.IndexFunc(a.Departed, func(d DepartedNode) bool { return d.Node == id }); at >= 0 {
		return a.Departed[at].Name
	}
	return ""
}

// AsStopped returns a copy of a job whose attempt is being stopped for a recovery, with the state and
// result that the attempt is recorded with. Any other job is returned unchanged.
func (j *Job) AsStopped() *Job {
	if j.Alloc == nil || !j.Alloc.Recovery.StopsAllNodes() {
		return j
	}
	recovery := j.Alloc.Recovery
	stopped := *j
	stopped.Flags = Requeued
	if recovery.Exit != nil {
		stopped.Attempt.Result = *recovery.Exit
	}
	switch {
	case recovery.IsChecking():
		stopped.State = Failed
		stopped.Flags = 0
	case j.Attempt.Ending.Cause == CauseResize:
		stopped.State = Completed
		stopped.Flags = Resizing
	case j.Attempt.Ending.Cause.IsNodeFailure(), j.WasRejected():
		stopped.State = NodeFail
		stopped.Reason = ReasonNodeDown
		stopped.Attempt.Result.FailedNode = j.Alloc.FirstFailedNode()
		for _, i := range j.CurrentIncidents() { // the node stays in the job if its fault has passed
			if stopped.Attempt.Result.FailedNode == "" && i.Attempt == j.Attempt.Number {
				stopped.Attempt.Result.FailedNode = i.Node
			}
		}
	default:
		stopped.State = Cancelled // with the Requeued flag, as after scontrol requeue
	}
	return &stopped
}

// FirstFailedNode returns the name of the failed node with the lowest rank, or "" if there is none.
func (a *Allocation) FirstFailedNode() string {
	if vacancies := a.Vacancies(); len(vacancies) > 0 {
		return a.Nodes[vacancies[0]].Name
	}
	return ""
}

// OutlivesNodes reports whether the job has chosen to keep running when it loses a node.
func (j *Job) OutlivesNodes() bool { return j.Request.NoKill || j.NodeFailAction() == NodeFailContinue }

// IsBatchShare reports whether the share at the given index is on the job's batch node.
func (a *Allocation) IsBatchShare(at int) bool {
	return a.BatchNode == a.Nodes[at].Node || a.BatchNode == 0 && at == 0
}

// RunsScriptOn reports whether the job's batch script runs on the share at the given index.
func (j *Job) RunsScriptOn(at int) bool { return !j.Request.Interactive && j.Alloc.IsBatchShare(at) }
