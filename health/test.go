package health

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/internal/english"
	"muster/job"
)

// Test is a site-defined test ([[health.test]] in cluster.toml). It runs as an exclusive job. If Minimum is nil,
// the exit status alone decides.
type Test struct {
	Name        string       `wire:"1" toml:"name" doc:"Name of the test. Required."`
	Pair        bool         `wire:"3" toml:"pair" default:"false" doc:"Run the test on two nodes at once. The program starts on one of them and reaches the other with srun."`
	Limit       job.Minutes  `wire:"4" toml:"time_limit" type:"minutes" default:"10" doc:"Time limit of the test's job, in minutes or as in \"1:30:00\". A test that reaches it fails."`
	User        string       `wire:"6" toml:"user" default:"root" doc:"User that the test runs as. The controllers and the nodes must know the user."`
	AfterRepair bool         `wire:"7" toml:"after_repair" default:"true" doc:"Run the test on a repaired node before the node takes other jobs."`
	IdleSeconds uint32       `wire:"8" toml:"idle_time" type:"seconds" default:"0" doc:"Run the test on a node that has been idle this long, and again at this interval. 0 means never."`
	Minimum     *Measurement `wire:"9" toml:"minimum" type:"measurement" doc:"Lowest result that passes, in the unit that the program prints, such as \"20 GB/s\"."`

	Program []string `wire:"2"` // absolute path and arguments
	Nodes   []string `wire:"5"` // sorted; empty means all nodes
}

// Covers reports whether the test applies to the named node.
func (t *Test) Covers(node string) bool {
	_, found := slices.BinarySearch(t.Nodes, node)
	return found || len(t.Nodes) == 0
}

// Test returns the test with the given name, or nil.
func (c *Config) Test(name string) *Test {
	for i := range c.Tests {
		if c.Tests[i].Name == name {
			return &c.Tests[i]
		}
	}
	return nil
}

// Measurement is a number that a test measured. A larger number is better.
type Measurement struct {
	Milli uint64 `wire:"1"` // thousandths of Unit
	Unit  string `wire:"2"` // such as "GB/s"; may be empty
}

// maxWholeDigits keeps a measurement in thousandths within 64 bits.
const maxWholeDigits = 16

// ParseMeasurement parses a decimal number without sign or exponent, optionally followed by white
// space and a one-word unit, as in "24.6 GB/s". It drops decimals beyond the third.
func ParseMeasurement(text string) (*Measurement, error) {
	invalid := fmt.Errorf("%q is not a decimal number with an optional unit, such as \"24.6 GB/s\"", text)
	words := strings.Fields(text)
	if len(words) == 0 || len(words) > 2 {
		return nil, invalid
	}
	whole, fraction, _ := strings.Cut(words[0], ".")
	onlyDigits := strings.Trim(whole+fraction, "0123456789") == ""
	if !onlyDigits || whole+fraction == "" || len(whole) > maxWholeDigits {
		return nil, invalid
	}
	milli, err := strconv.ParseUint(whole+(fraction + "000")[:3], 10, 64)
	if err != nil {
		return nil, invalid
	}
	m := &Measurement{Milli: milli}
	if len(words) == 2 {
		m.Unit = words[1]
	}
	return m, nil
}

// Number returns the measurement in decimal, without its unit.
func (m *Measurement) Number() string {
	text := fmt.Sprintf("%d.%03d", m.Milli/1000, m.Milli%1000)
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
}

// String returns the measurement in the form that ParseMeasurement accepts.
func (m *Measurement) String() string { return strings.TrimSpace(m.Number() + " " + m.Unit) }

// Verdict is the outcome of a test.
type Verdict uint8

// Verdicts. The values are persisted.
const (
	VerdictPassed       Verdict = iota + 1
	VerdictFailed               // it failed, and the node is to blame
	VerdictInconclusive         // it failed on a pair, and either node may be to blame
	VerdictSkipped              // the program exited with SkipStatus
	VerdictAborted              // the job was cancelled or preempted, so the node was not tested
)

// String returns the verdict's name in `muster health`.
func (v Verdict) String() string {
	return enumName(v, "passed", "failed", "inconclusive", "skipped", "aborted")
}

// SkipStatus is the exit status with which a test declares that it does not apply to a node, as in
// Automake's and Meson's test harnesses.
const SkipStatus = 77

// measurementPrefix begins the last line of a test's output if that line is a measurement.
const measurementPrefix = "result:"

// TestResult is the outcome of one run of a test.
type TestResult struct {
	Test        string       `wire:"1"`
	Verdict     Verdict      `wire:"2"`
	At          job.Time     `wire:"3"`
	Job         job.ID       `wire:"4"`
	Nodes       []string     `wire:"5"` // one node or a pair
	Measurement *Measurement `wire:"6"` // nil if the test reported none
	Detail      string       `wire:"7"` // why the test did not pass, or what a built-in check has verified
}

// Evaluate returns the result of j, an ended job that ran the test. The last line of the job's
// output is in its Result.SystemComment.
func (t *Test) Evaluate(j *job.Job) TestResult {
	result := TestResult{Test: t.Name, At: j.Times.End, Job: j.ID, Nodes: j.Request.Placement.Nodes}
	lastLine := j.Attempt.Result.SystemComment
	lastLine = english.Clip(lastLine, MaxText/2)
	suspect := j.Request.HealthTest.Suspect
	partnerFailed := suspect != "" && j.Attempt.Result.FailedNode != "" && j.Attempt.Result.FailedNode != suspect

	switch {
	case partnerFailed:
		result.Verdict = VerdictAborted
		result.Detail = "node " + j.Attempt.Result.FailedNode + " failed"
	case j.State == job.Completed:
		result.Measurement, result.Detail = t.checkMeasurement(lastLine)
		result.Verdict = VerdictPassed
		if result.Detail != "" {
			result.Verdict = VerdictFailed
		} else if IsBuiltinName(t.Name) && result.Measurement == nil {
			result.Detail = lastLine
		}
	case j.State == job.Failed && j.Attempt.Result.ExitCode == SkipStatus:
		result.Verdict = VerdictSkipped
		result.Detail = lastLine
	case j.State == job.Failed:
		result.Verdict = VerdictFailed
		result.Detail = describeExit(&j.Attempt.Result, lastLine)
	case j.State == job.Timeout || j.State == job.OutOfMemory || j.State == job.NodeFail:
		result.Verdict = VerdictFailed
		result.Detail = "the job ended as " + j.State.String()
	default:
		result.Verdict = VerdictAborted
		result.Detail = "the job ended as " + j.State.String()
	}
	if result.Verdict == VerdictFailed && suspect == "" {
		result.Verdict = VerdictInconclusive
	}
	return result
}

// checkMeasurement returns the measurement in the last line of a test's output, if there is one,
// and the reason why it fails the test, or "".
func (t *Test) checkMeasurement(lastLine string) (m *Measurement, failure string) {
	text, found := strings.CutPrefix(lastLine, measurementPrefix)
	if !found && t.Minimum == nil {
		return nil, ""
	}
	if !found {
		return nil, fmt.Sprintf("the test has a minimum, but its output does not end with %q", measurementPrefix+" NUMBER UNIT")
	}
	m, err := ParseMeasurement(strings.TrimSpace(text))
	switch {
	case err != nil:
		return nil, "invalid result: " + err.Error()
	case t.Minimum == nil:
		return m, ""
	case m.Unit != t.Minimum.Unit:
		return m, fmt.Sprintf("the result %s does not have the unit of the minimum, %s", m, t.Minimum)
	case m.Milli < t.Minimum.Milli:
		return m, fmt.Sprintf("%s is below the minimum of %s", m, t.Minimum)
	}
	return m, ""
}

func describeExit(r *job.Result, lastLine string) string {
	text := fmt.Sprintf("exit status %d", r.ExitCode)
	if r.Signal != 0 {
		text = fmt.Sprintf("killed by signal %d", r.Signal)
	}
	if lastLine == "" {
		return text
	}
	return text + ": " + lastLine
}

// Summary describes the result in one line, such as "fio passed in job 7: 912 MB/s".
func (r *TestResult) Summary() string {
	text := fmt.Sprintf("%s %s in job %d", r.Test, r.Verdict, r.Job)
	if len(r.Nodes) > 1 {
		text += " on " + strings.Join(r.Nodes, " and ")
	}
	switch {
	case r.Detail != "":
		return text + ": " + r.Detail
	case r.Measurement != nil:
		return text + ": " + r.Measurement.String()
	}
	return text
}

// Finding returns the finding that a failed test raises.
func (r *TestResult) Finding() Finding {
	return Finding{
		Check:    CheckTest,
		Device:   r.Test,
		Severity: SeverityDegraded,
		Summary:  "health test failed",
		Evidence: r.Summary(),
	}
}

// LastResult returns the node's latest result of the named test, or nil. s may be nil.
func (s *Status) LastResult(test string) *TestResult {
	if s == nil {
		return nil
	}
	for i := range s.TestResults {
		if s.TestResults[i].Test == test {
			return &s.TestResults[i]
		}
	}
	return nil
}

// SetResult makes r the node's latest result of its test. Unless r is inconclusive, the node no
// longer waits for that test. It does not modify slices that s shares with a stored Status.
func (s *Status) SetResult(r TestResult) {
	others := slices.DeleteFunc(slices.Clone(s.TestResults), func(old TestResult) bool { return old.Test == r.Test })
	s.TestResults = append(others, r)
	if r.Verdict != VerdictInconclusive {
		s.PendingTests = slices.DeleteFunc(slices.Clone(s.PendingTests), func(name string) bool { return name == r.Test })
	}
}

// BlocksTests reports whether a condition keeps test jobs off the node. Failed and pending tests
// do not, because only a test can resolve them. s may be nil.
func (s *Status) BlocksTests() bool {
	if s == nil {
		return false
	}
	if s.NodeRepair() != nil {
		return true
	}
	for i := range s.Conditions {
		c := &s.Conditions[i]
		if c.Blocks() && len(c.Finding.Indexes) == 0 && c.Owner != OwnerTest || c.AwaitsDevice() {
			return true
		}
	}
	return false
}
