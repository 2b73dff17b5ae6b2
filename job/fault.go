package job

import (
	"slices"
	"strings"
)

// maxFaults bounds Job.Faults.
const maxFaults = 8

// Fault records that a health check found a problem with a node or device that the job was using.
type Fault struct {
	Number   uint32 `wire:"1"` // per-job sequence number, starting at 1
	Attempt  uint32 `wire:"2"`
	At       Time   `wire:"3"`
	Severity uint8  `wire:"4"` // higher is worse
	Text     string `wire:"5"` // names the node, the device and the error
}

// Message returns the line that reports the fault in the job's output.
func (f *Fault) Message() string { return "health check on " + f.Text }

// LastFault returns the number of the job's latest fault, or 0 if it has none.
func (j *Job) LastFault() uint32 {
	if len(j.Faults) == 0 {
		return 0
	}
	return j.Faults[len(j.Faults)-1].Number
}

// FaultsAfter returns the faults of the current attempt whose number is greater than the given one.
func (j *Job) FaultsAfter(number uint32) []Fault {
	faults := j.Faults
	for len(faults) > 0 && (faults[0].Number <= number || faults[0].Attempt != j.Attempt.Number) {
		faults = faults[1:]
	}
	return faults
}

// WithFault returns j.Faults with a fault of the current attempt added, or nil if the attempt
// already has that fault or the list is full. A full list evicts a fault of an earlier attempt or
// of lower severity.
func (j *Job) WithFault(at Time, severity uint8, text string) []Fault {
	if slices.ContainsFunc(j.FaultsAfter(0), func(f Fault) bool { return f.Text == text }) {
		return nil
	}
	added := []Fault{{Number: j.LastFault() + 1, Attempt: j.Attempt.Number, At: at, Severity: severity, Text: text}}
	if len(j.Faults) < maxFaults {
		return slices.Concat(j.Faults, added)
	}
	i := slices.IndexFunc(j.Faults, func(f Fault) bool { return f.Attempt != j.Attempt.Number || f.Severity < severity })
	if i < 0 {
		return nil
	}
	return slices.Concat(j.Faults[:i], j.Faults[i+1:], added)
}

// FaultSummary lists the job's faults in one line, newest first, or returns "" if it has none.
func (j *Job) FaultSummary() string {
	var parts []string
	for _, f := range slices.Backward(j.Faults) {
		if f.Attempt == j.Attempt.Number {
			parts = append(parts, f.Text)
		} else {
			parts = append(parts, "earlier attempt: "+f.Text)
		}
	}
	return strings.Join(parts, "; ")
}
