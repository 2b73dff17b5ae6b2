package job

// Reshape is a change to the nodes of a running job. The scheduler plans it, and state.Reshape commits it.
type Reshape struct {
	Job     ID        `wire:"1"`
	Attempt uint32    `wire:"2"`
	Op      ReshapeOp `wire:"3"`
	Leave   []NodeID  `wire:"4"`
	Join    []Share   `wire:"5"`

	// These are set only for Shrink.
	Grace uint32      `wire:"6"` // seconds; 0 selects [timers] kill_wait
	Cause ResizeCause `wire:"7"`
	For   ID          `wire:"8"` // the job that needs the nodes, or 0
}

// ReshapeOp says what a Reshape does with its nodes.
type ReshapeOp uint8

// The operations of a Reshape.
const (
	// Replace completes a recovery in place. Join[i] takes the rank of the failed node Leave[i]; for a spare of the job, only
	// its Node is used. Before the recovery's deadline, it must replace every failed node that the job has not given up. After
	// it, the job shrinks by the others if its request allows that, and otherwise ends as NODE_FAIL.
	Replace ReshapeOp = iota + 1
	// FailSuspects stops a recovery from waiting for the Recovery.Suspects in Leave.
	FailSuspects
	// RestartScript turns the restart of a step into one of the script; see Job.MayEscalateRecovery.
	RestartScript
	// Shrink tells an elastic job to give up Leave, and any others that Job.SharesToReturn adds.
	Shrink
	// TakeOverdue takes the nodes that an elastic job has not given up within their grace time.
	TakeOverdue
	// Grow offers Join to an elastic job. A job that has to restart for that is only warned, and gets the nodes of the
	// Grow that follows once it has stopped. That one may have none.
	Grow
	// AddSpare adds the one share in Join as a spare.
	AddSpare
	// ReleaseSpares releases the spares that can no longer replace a worker.
	ReleaseSpares
)

// Shrinks reports whether the operation takes nodes from an elastic job.
func (op ReshapeOp) Shrinks() bool { return op == Shrink || op == TakeOverdue }

// NewReshape returns a Reshape of the job's current attempt.
func (j *Job) NewReshape(op ReshapeOp, leave []NodeID, join ...Share) Reshape {
	return Reshape{Job: j.ID, Attempt: j.Attempt.Number, Op: op, Leave: leave, Join: join}
}
