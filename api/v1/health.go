package v1

// HealthReport is the health of nodes and its history, as muster health --json prints it.
// See docs/admin/health.md.
type HealthReport struct {
	DryRun         bool               `json:"dry_run"`
	Breaker        HealthBreaker      `json:"breaker"`
	Nodes          []HealthNode       `json:"nodes"`
	Drift          []HealthDrift      `json:"drift" doc:"The facts in which nodes differ from most of the nodes like them."`
	History        []HealthTransition `json:"history"`
	OmittedHistory uint32             `json:"history_omitted"`
}

// HealthBreaker is the state of the health policy's circuit breakers.
type HealthBreaker struct {
	State         string               `json:"state" doc:"open if the breaker of any check is, and otherwise closed or disabled."`
	Window        Seconds              `json:"window_seconds"`
	Limit         uint32               `json:"limit"`
	Checks        []HealthCheckBreaker `json:"checks"`
	WithheldNodes string               `json:"withheld_nodes,omitempty"`
}

// HealthCheckBreaker is the circuit breaker of a check that has had faults lately.
type HealthCheckBreaker struct {
	Check    string `json:"check"`
	Counted  uint32 `json:"counted"`
	OpenTime Time   `json:"open_time,omitzero"`
}

// HealthDrift is a fact in which some nodes differ from most of the nodes like them.
type HealthDrift struct {
	Fact       string `json:"fact"`
	Nodes      string `json:"nodes" doc:"The hostlist of the nodes that have the value."`
	Value      string `json:"value"`
	Usual      string `json:"usual" doc:"The most common value among the peers."`
	UsualCount uint32 `json:"usual_count" doc:"The number of nodes that have the usual value."`
	Peers      string `json:"peers" doc:"The hostlist of all like nodes."`
}

// HealthNode is the health of one node.
type HealthNode struct {
	Name       string              `json:"name"`
	State      string              `json:"state"`
	Health     string              `json:"health" enum:"healthy,unmonitored,withheld,partial,blocked"`
	Problem    string              `json:"problem,omitempty" doc:"What the node waits for or lacks. It gets no jobs until then."`
	Score      float64             `json:"fault_score"`
	Conditions []HealthCondition   `json:"conditions"`
	Facts      map[string][]string `json:"facts" doc:"Versions and hardware, such as kernel and gpu_driver. A fact has several values if the devices differ, and none if it cannot be read."`

	OnProbation      bool               `json:"on_probation"`
	ProbationEndTime Time               `json:"probation_end_time,omitzero"`
	PendingTests     []string           `json:"pending_tests,omitempty"`
	TestResults      []HealthTestResult `json:"test_results,omitempty"`
	Repairs          []HealthRepair     `json:"repairs,omitempty"`
}

// HealthRepair is the progress of the repair of a device or, without Device, of the node.
type HealthRepair struct {
	Device    string `json:"device,omitempty"`
	Phase     string `json:"phase"`
	PhaseTime Time   `json:"phase_time"`
	Step      string `json:"last_step,omitempty"`
	Attempts  uint32 `json:"attempts"`
	Next      string `json:"next_step,omitempty"`
	Error     string `json:"error,omitempty"`
}

// HealthCondition is a fault that a health check has found.
type HealthCondition struct {
	Check       string   `json:"check"`
	Code        uint32   `json:"code,omitempty"`
	Device      string   `json:"device,omitempty"`
	Serial      string   `json:"serial,omitempty" doc:"The serial number of a GPU or, if that is unknown, its UUID."`
	GRES        string   `json:"gres,omitempty"`
	Indexes     []uint32 `json:"indexes,omitempty"`
	Severity    string   `json:"severity"`
	Summary     string   `json:"summary"`
	Evidence    string   `json:"evidence"`
	NeedsReboot bool     `json:"needs_reboot,omitempty"`
	Owner       string   `json:"owner"`
	FirstTime   Time     `json:"first_time"`
	LastTime    Time     `json:"last_time"`
	Count       uint32   `json:"count"`
	Action      string   `json:"action"`
	Withheld    string   `json:"withheld,omitempty"`
}

// HealthTransition is one entry of the health history.
type HealthTransition struct {
	Time      Time             `json:"time"`
	Node      string           `json:"node,omitempty"`
	Change    string           `json:"change"`
	Condition *HealthCondition `json:"condition,omitempty"`
	Detail    string           `json:"detail,omitempty"`
	User      string           `json:"user,omitempty"`
	JobIDs    []uint32         `json:"job_ids,omitempty"`
}

// HealthTestResult is a node's latest result of one test.
type HealthTestResult struct {
	Test    string   `json:"test"`
	Verdict string   `json:"verdict"`
	Time    Time     `json:"time"`
	JobID   uint32   `json:"job_id"`
	Nodes   string   `json:"nodes"`
	Value   *float64 `json:"value,omitempty"`
	Unit    string   `json:"unit,omitempty"`
	Detail  string   `json:"detail,omitempty"`
}

// Values of a node's health, from best to worst.
const (
	HealthOK          = "healthy"
	HealthUnmonitored = "unmonitored" // no fault is known, but some accelerators have no readings
	HealthWithheld    = "withheld"    // a fault calls for an action that is not carried out
	HealthPartial     = "partial"     // some devices take no jobs, or containers cannot start
	HealthBlocked     = "blocked"     // the node takes no jobs
)

// HealthClearRequest selects the conditions to clear.
type HealthClearRequest struct {
	Nodes  string `json:"nodes" minLength:"1" doc:"A hostlist."`
	Check  string `json:"check,omitempty" doc:"Only the conditions of this check, such as xid."`
	Device string `json:"device,omitempty" doc:"Only the conditions of this device, such as gpu3."`
}

// HealthClearResult says which nodes had matching conditions.
type HealthClearResult struct {
	Cleared    string `json:"cleared" doc:"The hostlist of the nodes on which conditions were cleared."`
	StillFound string `json:"still_found" doc:"The hostlist of the nodes whose checks still find the fault. Such a condition clears by itself."`
}
