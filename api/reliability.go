package api

import "muster/job"

// ReliabilityQuery selects the period [From, To).
type ReliabilityQuery struct {
	From job.Time `wire:"1"`
	To   job.Time `wire:"2"`
}

// ReliabilityReply holds the faults and the availability during the part of a period that has
// passed.
type ReliabilityReply struct {
	Cluster     string        `wire:"1"`
	Now         job.Time      `wire:"2"`
	AllNodes    Reliability   `wire:"3"`
	Controllers Reliability   `wire:"4"`
	Checks      []Reliability `wire:"5"` // checks with a fault, most faults first
	Nodes       []Reliability `wire:"6"` // nodes with a fault, downtime or interrupted job, most faults first

	Incidents IncidentTotals   `wire:"7"` // of all causes
	Causes    []IncidentTotals `wire:"8"` // causes with an incident
	// Uptime is the sum over the measured jobs with an incident in the period, each since its first start.
	Uptime Uptime `wire:"9"`
}

// IncidentTotals sums up the incidents that were detected in a period.
type IncidentTotals struct {
	Cause    job.Cause `wire:"1"`
	Count    uint64    `wire:"2"`
	Open     uint64    `wire:"3"` // incidents that are still open
	Resumed  uint64    `wire:"4"` // incidents after which the job has resumed
	Downtime job.Time  `wire:"5"` // total milliseconds from fault to resumption, over the Resumed incidents
}

// Reliability holds the figures of the controllers, a node, all nodes or one check on all nodes.
// Durations are in milliseconds and are summed over the nodes.
type Reliability struct {
	Name        string   `wire:"1"`
	Faults      uint64   `wire:"2"` // faults that began in the period
	Open        uint64   `wire:"3"` // faults that had not ended by its end
	Recovered   uint64   `wire:"4"` // faults that ended in the period
	Recovery    job.Time `wire:"5"` // their total duration, including any part before the period
	Faulty      job.Time `wire:"6"` // time in the period with at least one fault
	Interrupted uint64   `wire:"7"` // job attempts that ended as NODE_FAIL
	// Observed is the time for which the nodes or controllers were part of the cluster, and Down the
	// part of it in which they were out of service, where a blocked device counts as its share of its node.
	// A check has the values of all nodes.
	Observed job.Time `wire:"8"`
	Down     job.Time `wire:"9"`
}
