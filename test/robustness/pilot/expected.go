package pilot

import (
	"slices"
	"strings"

	"muster/test/robustness/pilot/check"
)

// expectedFailure is a known fault of the product. Keep each as narrow as the fault, and delete it with
// the fix. A release needs an empty list.
type expectedFailure struct {
	issue   int
	symptom check.Symptom
	entry   string // comma-separated names, of which the job must have one; "" for any job
	during  string // the same for the disturbance
	reason  string
}

var expectedFailures = []expectedFailure{
	// When a health check explains the failure of the script, only the component on the faulty node becomes NODE_FAIL.
	// The other stays FAILED, even if the job is then requeued.
	{issue: 85, symptom: check.SplitOutcome, entry: "heterogeneous", reason: "a fault leaves the other component FAILED"},
	// Only the component on a node that is not ready after its boot waits for it. The others start, and are charged meanwhile.
	{issue: 85, symptom: check.SplitStart, entry: "heterogeneous", during: "reboot,power-loss", reason: "only one component waits for a boot"},
	// A node that cannot look up the user rejects a launch. If that is a restart in place, it counts as a failure of the node:
	// the job gets an incident, uses up a restart, and may be sent to the same node again.
	{issue: 85, symptom: check.BlamedRejection, during: "absent-directory", reason: "a rejected restart counts as a node failure"},
}

// matches reports whether the fault explains a violation by a job with the given entries.
func (f *expectedFailure) matches(v check.Violation, entries []string) bool {
	allows := func(list string, names ...string) bool {
		return list == "" || slices.ContainsFunc(strings.Split(list, ","), func(name string) bool { return slices.Contains(names, name) })
	}
	return v.Symptom == f.symptom && allows(f.entry, entries...) && allows(f.during, v.Event)
}
