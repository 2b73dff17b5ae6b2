package state

import (
	"slices"
	"time"

	"muster/health"
	"muster/job"
)

// recordTestResult applies the result of a finished health test job to its nodes. A failure concerns
// only the suspect, if the job has one. Doing this in the command that releases the nodes leaves no
// moment at which another job could start on a node that has just failed.
func (m *Machine) recordTestResult(j *job.Job) {
	test := m.work.cluster.Health.Test(j.Request.HealthTest.Name)
	if test == nil {
		return
	}
	result := test.Evaluate(j)
	if result.Verdict == health.VerdictAborted {
		return
	}
	nodes := result.Nodes
	if suspect := j.Request.HealthTest.Suspect; suspect != "" && result.Verdict != health.VerdictPassed {
		nodes = []string{suspect}
	}
	for _, name := range nodes {
		n := m.work.NodeByName(name)
		if n == nil {
			continue
		}
		// A job that started before a repair did not have the repaired device.
		if n.Health.AwaitsTest(test.Name) && j.Times.Start < n.Health.RepairedAt {
			continue
		}
		e := m.editHealth(n)
		e.applyTestResult(result)
		e.commit()
	}
}

// applyTestResult stores a result, records it in the history, and raises or clears the test's
// condition.
func (e *healthEdit) applyTestResult(result health.TestResult) {
	e.status.SetResult(result)
	transition := health.Transition{Kind: health.TestFailed, Detail: result.Summary(), Jobs: []job.ID{result.Job}}
	switch result.Verdict {
	case health.VerdictPassed:
		transition.Kind = health.TestPassed
		e.record(transition)
		e.clear(isFailureOf(result.Test), "test passed")
	case health.VerdictFailed:
		e.record(transition)
		e.raise(result.Finding(), health.OwnerTest)
	case health.VerdictInconclusive:
		transition.Kind = health.TestInconclusive
		e.record(transition)
	case health.VerdictSkipped:
		transition.Kind = health.TestSkipped
		e.record(transition)
	}
}

// isFailureOf returns a function that matches the condition of a failed test.
func isFailureOf(test string) func(*health.Condition) bool {
	return func(c *health.Condition) bool { return c.Owner == health.OwnerTest && c.Finding.Device == test }
}

// beginProbation puts the node on probation if c, which has just cleared, was a lasting hardware fault.
func (e *healthEdit) beginProbation(c *health.Condition) {
	if !c.IsLasting() || !c.Finding.Check.StartsProbation() {
		return
	}
	config := &e.m.work.cluster.Health
	if config.ProbationSeconds > 0 {
		e.status.ProbationUntil = e.m.work.now.Add(time.Duration(config.ProbationSeconds) * time.Second)
	}
	if c.Finding.Check.StartsTests() {
		e.requireTests()
	}
}

// requireTests keeps other jobs off the node until it has run the tests that follow a repair.
func (e *healthEdit) requireTests() {
	config := &e.m.work.cluster.Health
	e.status.RepairedAt = e.m.work.now
	e.status.PendingTests = nil
	for i := range config.Tests {
		if test := &config.Tests[i]; test.AfterRepair && test.Covers(e.node.Name) {
			e.status.PendingTests = append(e.status.PendingTests, test.Name)
		}
	}
	// Results from before the repair are obsolete.
	e.status.TestResults = slices.DeleteFunc(slices.Clone(e.status.TestResults), func(r health.TestResult) bool {
		return slices.Contains(e.status.PendingTests, r.Test)
	})
}

// WaivedTests returns the pending tests of a node that the command selects. s may be nil.
func (c *ClearHealth) WaivedTests(s *health.Status) []string {
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.PendingTests), func(name string) bool {
		return !c.Selects(&health.Condition{Finding: health.Finding{Check: health.CheckTest, Device: name}})
	})
}

// waiveTests lets the node take jobs without running the named pending tests.
func (e *healthEdit) waiveTests(names []string) {
	e.status.PendingTests = slices.DeleteFunc(slices.Clone(e.status.PendingTests), func(name string) bool { return slices.Contains(names, name) })
	for _, name := range names {
		e.record(health.Transition{Kind: health.TestSkipped, Detail: name + " waived by an operator"})
	}
}

// forgetRemovedTests drops the pending tests, results and conditions that a new configuration no
// longer calls for. They could otherwise keep a node out of service forever.
func (m *Machine) forgetRemovedTests() {
	config := &m.work.cluster.Health
	for n := range m.work.Nodes() {
		if n.Health == nil {
			continue
		}
		isRemoved := func(name string) bool {
			test := config.Test(name)
			return test == nil || !test.Covers(n.Name)
		}
		isStaleWait := func(name string) bool { return isRemoved(name) || !config.Test(name).AfterRepair }
		isStaleResult := func(r health.TestResult) bool { return isRemoved(r.Test) }
		isStaleFailure := func(c *health.Condition) bool { return c.Owner == health.OwnerTest && isRemoved(c.Finding.Device) }

		hasStale := slices.ContainsFunc(n.Health.PendingTests, isStaleWait) ||
			slices.ContainsFunc(n.Health.TestResults, isStaleResult) ||
			n.Health.Any(isStaleFailure)
		if !hasStale {
			continue
		}
		e := m.editHealth(n)
		e.user = m.actor.User
		e.status.PendingTests = slices.DeleteFunc(slices.Clone(e.status.PendingTests), isStaleWait)
		e.status.TestResults = slices.DeleteFunc(slices.Clone(e.status.TestResults), isStaleResult)
		e.clear(isStaleFailure, "the test was removed from the configuration")
		e.commit()
	}
}
