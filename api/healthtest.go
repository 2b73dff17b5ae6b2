package api

import (
	"muster/health"
	"muster/job"
)

// TestPlanRequest asks which of the site's health tests can run on which nodes.
type TestPlanRequest struct {
	Nodes string   `wire:"1"` // hostlist expression, or ALL
	Tests []string `wire:"2"` // empty means the site's tests or, if it has none, the built-in one
}

// TestPlanReply lists the tests that apply to at least one of the requested nodes.
type TestPlanReply struct {
	Tests []TestPlan `wire:"1"`
}

// TestPlan lists the requested nodes that one test applies to.
type TestPlan struct {
	Name   string         `wire:"1"`
	Pair   bool           `wire:"2"`
	Groups []TestGroup    `wire:"3"`
	Unable []UntestedNode `wire:"4"`
}

// TestGroup is a set of nodes of which any two can share a job.
type TestGroup struct {
	Nodes []string `wire:"1"`
	// Spares are a few other nodes that are in service and can complete a pair.
	Spares []string `wire:"2"`
}

// UntestedNode is a node that cannot run a test, or need not, with the reason.
type UntestedNode struct {
	Name    string         `wire:"1"`
	Reason  string         `wire:"2"`
	Verdict health.Verdict `wire:"3"` // of a built-in check that needs no job; otherwise 0
}

// TestSubmitRequest submits one test job.
type TestSubmitRequest struct {
	Test    string   `wire:"1"`
	Nodes   []string `wire:"2"` // one node or a pair
	Suspect string   `wire:"3"` // see job.HealthTest.Suspect
}

// TestStatusRequest asks for the results of test jobs.
type TestStatusRequest struct {
	Jobs []job.ID `wire:"1"`
}

// TestStatusReply holds the results of the finished test jobs, and lists the pending ones.
type TestStatusReply struct {
	Results []health.TestResult `wire:"1"`
	Pending []job.ID            `wire:"2"`
}
