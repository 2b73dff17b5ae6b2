// Package provenance tells the files that a submission has written from those of older submissions. The former must be
// kept, whichever of its tasks, attempts or nodes wrote them, and the latter are replaced.
//
// Package filemark marks a file with an extended attribute. Where the file system has none, its time decides.
package provenance

import (
	"cmp"
	"fmt"
	"time"
)

// Submission identifies a job, or all tasks of an array or components of a heterogeneous job, over all attempts.
type Submission struct {
	Job  uint32 `wire:"1"`
	AtMS int64  `wire:"2"` // when it was submitted, in Unix milliseconds
	// WritesFromMS is the earliest time at which it can have written a file.
	WritesFromMS int64 `wire:"3"`
	// IsRestart is set for a later attempt. The earlier ones may have replaced their files with unmarked ones.
	IsRestart bool `wire:"4"`
}

// clockSlack is how far a file server's clock may be behind that of the controllers.
const clockSlack = 5 * time.Second

// MayHaveWritten reports whether a file that was changed at the given time may be the submission's.
func (s *Submission) MayHaveWritten(changed time.Time) bool {
	return changed.After(time.UnixMilli(s.WritesFromMS).Add(-clockSlack))
}

// Mark says who has written a file.
type Mark struct {
	AtMS   int64
	Job    uint32
	Writer string // names the task, attempt and node, without spaces
}

// Mark returns the mark of one of the submission's writers.
func (s *Submission) Mark(writer string) Mark { return Mark{AtMS: s.AtMS, Job: s.Job, Writer: writer} }

// Supersedes reports whether a mark is that of an older submission. The order matters if two arrays take turns with
// one file: each would otherwise erase it again and again.
func (s *Submission) Supersedes(m Mark) bool {
	return cmp.Or(cmp.Compare(m.AtMS, s.AtMS), cmp.Compare(m.Job, s.Job)) < 0
}

// String returns the stored form of the mark.
func (m Mark) String() string { return fmt.Sprintf("%d,%d,%s", m.AtMS, m.Job, m.Writer) }

// ParseMark is the inverse of Mark.String.
func ParseMark(text string) (m Mark, ok bool) {
	_, err := fmt.Sscanf(text, "%d,%d,%s", &m.AtMS, &m.Job, &m.Writer)
	return m, err == nil
}
