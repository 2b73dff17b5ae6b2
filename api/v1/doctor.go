package v1

// DoctorReport is the result of muster doctor.
type DoctorReport struct {
	Host            string          `json:"host" doc:"Where the command ran."`
	Cluster         string          `json:"cluster,omitempty" doc:"Omitted if the cluster was not reached."`
	ControllerCount int             `json:"controller_count" doc:"Like node_count, it counts the hosts that were checked by their daemons."`
	NodeCount       int             `json:"node_count"`
	Findings        []DoctorFinding `json:"findings" doc:"Errors come first."`
	Skipped         []string        `json:"skipped,omitempty" doc:"The checks that do not apply or are not permitted, and why."`
}

// DoctorFinding is a problem that one or more hosts have.
type DoctorFinding struct {
	Severity string `json:"severity" enum:"error,warning" doc:"With an error, jobs or commands fail, or will soon. With a warning, a feature or a safeguard is missing."`
	Check    string `json:"check" example:"clocks"`
	Hosts    string `json:"hosts" doc:"A hostlist."`
	Problem  string `json:"problem" doc:"For people, like fix. The wording may change."`
	Fix      string `json:"fix"`
}
