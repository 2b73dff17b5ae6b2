package job

// Cause is the kind of event that interrupted a job.
type Cause uint8

// Causes of interruptions. The values are persisted; never reorder them.
const (
	CauseHealthCheck   Cause = iota + 1 // a health check found a fault of the node or one of its devices
	CauseNotResponding                  // the node stopped sending heartbeats
	CauseReboot                         // the node restarted or lost its state
	CauseNodeDown                       // an administrator set the node down or removed it
	CauseNodeFault                      // the node reported that it cannot run the job
	CauseHang                           // the job showed no progress within --hang-timeout
	CauseStraggler                      // the node was persistently slower than the job's others
	CauseDrain                          // the job saved a checkpoint to leave a draining node
)

// causeNames maps each cause to its name in command output and metric labels.
var causeNames = [...]string{
	CauseHealthCheck:   "health_check",
	CauseNotResponding: "not_responding",
	CauseReboot:        "reboot",
	CauseNodeDown:      "node_down",
	CauseNodeFault:     "node_fault",
	CauseHang:          "hang",
	CauseStraggler:     "straggler",
	CauseDrain:         "drain",
}

// String returns the name of the cause, such as "not_responding".
func (c Cause) String() string {
	if c == 0 || int(c) >= len(causeNames) {
		return "unknown"
	}
	return causeNames[c]
}

// IsNodeFailure reports whether an attempt that ends for this cause is recorded as NODE_FAIL.
func (c Cause) IsNodeFailure() bool { return c >= CauseHealthCheck && c <= CauseNodeFault }

// Interruption describes an event that keeps a job from continuing on its current nodes.
type Interruption struct {
	Cause    Cause  `wire:"1"`
	Node     string `wire:"2"` // empty if no node is to blame
	Evidence string `wire:"3"`
	// FaultAt is the best estimate of when the fault occurred, such as the node's last heartbeat. 0
	// means when it was detected.
	FaultAt Time `wire:"4"`
}
