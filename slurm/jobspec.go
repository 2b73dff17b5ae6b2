package slurm

import (
	"fmt"
	"strings"

	"muster/internal/taskset"
	"muster/job"
)

// JobSpec identifies jobs or a step on a command line: 12, 12_3, 12_[1-3,7], 12_*, 12+1, 12.0, or
// a SLUID.
type JobSpec struct {
	ID      job.ID
	SLUID   uint64       // used instead of ID if not 0
	Tasks   *taskset.Set // array indexes; nil for the whole job or array
	Offset  uint32       // component of a heterogeneous job
	HasHet  bool
	Step    job.StepID
	HasStep bool
	Work    int // cost of parsing Tasks; see Array.Work
}

// ParseJobSpec parses a job ID in any of the forms of JobSpec. The error text is Slurm's.
func ParseJobSpec(text string) (JobSpec, error) {
	errInvalid := fmt.Errorf("Invalid job id %s", text) //lint:ignore ST1005 Slurm's text
	var n JobSpec
	head, step, hasStep := strings.Cut(text, ".")
	if hasStep {
		n.Step, n.HasStep = parseStep(step)
		if !n.HasStep {
			return JobSpec{}, errInvalid
		}
	}
	n.SLUID = parseSLUID(head)
	if n.SLUID != 0 {
		return n, nil
	}
	head, tasks, hasTasks := strings.Cut(head, "_")
	head, offset, hasHet := strings.Cut(head, "+")
	id, ok := parseJobID(head)
	if !ok {
		return JobSpec{}, errInvalid
	}
	n.ID = id
	if hasHet {
		o, ok := ParseDigits(offset)
		if !ok {
			return JobSpec{}, errInvalid
		}
		n.Offset = uint32(o)
		n.HasHet = true
	}
	if hasTasks && tasks != "*" {
		a, err := ParseArray(tasks, MaxArrayIndex+1)
		if err != nil || tasks == "" {
			return JobSpec{}, errInvalid
		}
		n.Tasks = a.Tasks
		n.Work = a.Work
	}
	return n, nil
}

// SLUIDDigits is the base-32 alphabet of a SLUID, which is written as "s" followed by 13 digits.
const SLUIDDigits = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"

// parseSLUID returns the SLUID in text, or 0 if text is not one.
func parseSLUID(text string) uint64 {
	digits, ok := strings.CutPrefix(text, "s")
	if !ok || len(digits) != 13 {
		return 0
	}
	var n uint64
	for _, c := range []byte(strings.ToUpper(digits)) {
		at := strings.IndexByte(SLUIDDigits, c)
		if at < 0 || n>>59 != 0 {
			return 0
		}
		n = n<<5 | uint64(at)
	}
	return n
}

// parseJobID parses a job ID from 1 to 2^32-3.
func parseJobID(text string) (job.ID, bool) {
	if text == "" || len(text) > 10 || !AllDigits(text) {
		return 0, false
	}
	var n uint64
	for _, c := range []byte(text) {
		n = n*10 + uint64(c-'0')
	}
	return job.ID(n), n > 0 && n < uint64(job.NoTask)
}

func parseStep(text string) (job.StepID, bool) {
	switch text {
	case "batch":
		return job.BatchStep, true
	case "extern":
		return job.ExternStep, true
	case "interactive":
		return job.InteractiveStep, true
	}
	n, ok := ParseDigits(text)
	return job.StepID(n), ok
}
