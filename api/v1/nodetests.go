package v1

// NodeTest is the outcome of one test of muster health test.
type NodeTest struct {
	Test     string            `json:"test"`
	Baseline *NodeTestBaseline `json:"baseline,omitempty" doc:"Omitted if fewer than two nodes have comparable measurements."`
	Nodes    []TestedNode      `json:"nodes"`
	Jobs     []NodeTestJob     `json:"jobs"`
}

// NodeTestBaseline summarizes the measurements of one test on several nodes.
type NodeTestBaseline struct {
	Unit      string  `json:"unit" doc:"As the test prints it."`
	Median    float64 `json:"median"`
	MAD       float64 `json:"mad" doc:"The median absolute deviation."`
	Threshold float64 `json:"threshold" doc:"A node with a lower value is slow."`
}

// TestedNode is the verdict on one node, with the job that decided it.
type TestedNode struct {
	Node    string   `json:"node"`
	Status  string   `json:"status" doc:"passed, slow, failed, inconclusive, skipped or untested."`
	Value   *float64 `json:"value,omitempty" doc:"The test's measurement, in unit."`
	Unit    string   `json:"unit,omitempty"`
	JobID   uint32   `json:"job_id,omitempty"`
	Partner string   `json:"partner,omitempty" doc:"The other node of a pair."`
	Detail  string   `json:"detail,omitempty"`
}

// NodeTestJob is the result of one job of a test.
type NodeTestJob struct {
	JobID   uint32   `json:"job_id"`
	Nodes   string   `json:"nodes" doc:"A hostlist."`
	Verdict string   `json:"verdict" doc:"passed, failed, inconclusive, skipped or aborted."`
	Value   *float64 `json:"value,omitempty" doc:"The test's measurement, in unit."`
	Unit    string   `json:"unit,omitempty"`
	Detail  string   `json:"detail,omitempty"`
}
