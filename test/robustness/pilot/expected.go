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

var expectedFailures = []expectedFailure{}

// matches reports whether the fault explains a violation by a job with the given entries.
func (f *expectedFailure) matches(v check.Violation, entries []string) bool {
	allows := func(list string, names ...string) bool {
		return list == "" || slices.ContainsFunc(strings.Split(list, ","), func(name string) bool { return slices.Contains(names, name) })
	}
	return v.Symptom == f.symptom && allows(f.entry, entries...) && allows(f.during, v.Event)
}
