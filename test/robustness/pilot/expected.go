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

const conditionNoise = "mount-stall,port-flap,throttling,full-tmp,disk-filler"

var expectedFailures = []expectedFailure{
	{50, check.NeedlessWarning, "checkpoint,dies-from-warning", conditionNoise,
		"A health condition of a few seconds sends the checkpoint warning."},
	{50, check.WrongState, "crashes-with-device", "dead-link",
		"A job that crashes from a dead link is not recovered."},
	{50, check.MissingIncident, "crashes-with-device", "dead-link",
		"A job that crashes from a dead link leaves no incident."},
	{53, check.UnexplainedEnd, "bug,exceeds-memory,hangs", "",
		"muster why gives only the state of a job that has ended."},
}

// matches reports whether the fault explains a violation by a job with the given entries.
func (f *expectedFailure) matches(v check.Violation, entries []string) bool {
	allows := func(list string, names ...string) bool {
		return list == "" || slices.ContainsFunc(strings.Split(list, ","), func(name string) bool { return slices.Contains(names, name) })
	}
	return v.Symptom == f.symptom && allows(f.entry, entries...) && allows(f.during, v.Event)
}
