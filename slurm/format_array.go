package slurm

import (
	"math"
	"strconv"
	"strings"

	"muster/api"
	"muster/internal/taskset"
)

// FormatTasks formats array indexes as squeue does. It is like FormatIndices, but writes a long,
// evenly spaced list as first-last:step.
func FormatTasks(s *taskset.Set) string { return formatTasks(s, math.MaxInt) }

// SetPendingTasks stores the tasks that have not started in a. It abbreviates a text of over a
// kilobyte, because the complete list can take megabytes, however small the set is in memory.
func SetPendingTasks(a *api.JobArray, tasks *taskset.Set) {
	a.Pending = formatTasks(tasks, maxAbbreviatedLen)
	a.AllPending = nil
	if strings.HasSuffix(a.Pending, ellipsis) {
		a.AllPending = tasks
	}
}

// PendingTaskSet returns the tasks that SetPendingTasks stored in a, or nil if there are none.
func PendingTaskSet(a *api.JobArray) *taskset.Set {
	if a.AllPending != nil || a.Pending == "" {
		return a.AllPending
	}
	parsed, err := ParseArray(a.Pending, MaxArrayIndex+1)
	if err != nil {
		return nil
	}
	return parsed.Tasks
}

func formatTasks(s *taskset.Set, limit int) string {
	first := s.Next(0)
	last := s.Max()
	if first < 0 || last-first <= 10 || s.Len() <= 5 {
		return formatIndices(s, limit)
	}
	step := s.Next(first+1) - first
	if step == 1 {
		return formatIndices(s, limit)
	}
	if stride := taskset.Stride(first, last+1, step); stride.Len() != s.Len() || !s.Without(stride).Empty() {
		return formatIndices(s, limit)
	}
	return strconv.Itoa(first) + "-" + strconv.Itoa(last) + ":" + strconv.Itoa(step)
}

// IndexSet is a set of non-negative integers, such as array indexes or cores.
type IndexSet interface {
	Next(i int) int    // smallest member that is at least i, or -1
	NextGap(i int) int // smallest non-member that is at least i
}

// FormatIndices formats a set as a Slurm index list, such as 1-3,5.
func FormatIndices(s IndexSet) string { return formatIndices(s, math.MaxInt) }

// maxAbbreviatedLen is the length in bytes after which AbbreviateIndices stops.
const maxAbbreviatedLen = 1024

// ellipsis ends an abbreviated list.
const ellipsis = ",..."

// AbbreviateIndices is like FormatIndices for messages: it ends a long list with "...".
func AbbreviateIndices(s IndexSet) string { return formatIndices(s, maxAbbreviatedLen) }

// NeedsAbbreviation reports whether AbbreviateIndices omits some members of s.
func NeedsAbbreviation(s IndexSet) bool {
	_, more := leadingIndices(s, maxAbbreviatedLen)
	return more
}

func formatIndices(s IndexSet, limit int) string {
	list, more := leadingIndices(s, limit)
	if more {
		return list + ellipsis
	}
	return list
}

// leadingIndices formats members of s until the list exceeds limit bytes, and reports whether s has
// more.
func leadingIndices(s IndexSet, limit int) (list string, more bool) {
	var dst []byte
	for i := s.Next(0); i >= 0; {
		if len(dst) > limit {
			return string(dst), true
		}
		end := s.NextGap(i) - 1
		if len(dst) > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(dst, int64(i), 10)
		if end > i {
			dst = strconv.AppendInt(append(dst, '-'), int64(end), 10)
		}
		i = s.Next(end + 1)
	}
	return string(dst), false
}
