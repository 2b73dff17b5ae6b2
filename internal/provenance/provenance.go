// Package provenance tells the files that a submission has written from those of older submissions. The former must be
// kept, whichever of its tasks, attempts or nodes wrote them, and the latter are replaced.
//
// A file is marked with an extended attribute. Where the file system has none, its time decides.
package provenance

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"time"

	"golang.org/x/sys/unix"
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

const (
	attribute    = "user.muster.submission"
	maxMarkBytes = 512
)

// Set marks an open file, and reports whether its file system allows that.
func (m Mark) Set(fd int) bool { return unix.Fsetxattr(fd, attribute, []byte(m.String()), 0) == nil }

// MarkOf returns the mark of a file, if it has one that can be read. It does not follow a link.
func MarkOf(path string) (Mark, bool) {
	return readMark(func(buf []byte) (int, error) { return unix.Lgetxattr(path, attribute, buf) })
}

func readMark(get func(buf []byte) (int, error)) (Mark, bool) {
	var buf [maxMarkBytes]byte
	n, err := get(buf[:])
	if err != nil {
		return Mark{}, false
	}
	return ParseMark(string(buf[:n]))
}

// outputWriter stands for all the processes that append to an output file.
const outputWriter = "output"

// ClaimOutput empties a file that has been opened for appending, unless the submission has written to it. Any number of
// processes may do that at once. isFirst says that no other process of the submission has run yet.
func (s *Submission) ClaimOutput(fd int, isFirst bool) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return err
	}
	own := s.Mark(outputWriter)
	if st.Size == 0 { // the usual case needs no lock
		own.Set(fd)
		return nil
	}
	if isFirst {
		own.Set(fd)
		return unix.Ftruncate(fd, 0)
	}
	defer lock(fd)()
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	old, isMarked := readMark(func(buf []byte) (int, error) { return unix.Fgetxattr(fd, attribute, buf) })
	if isMarked && !s.Supersedes(old) {
		return nil
	}
	canMark := own.Set(fd)
	if isCertain := canMark && (isMarked || !s.IsRestart); !isCertain && s.MayHaveWritten(time.Unix(st.Mtim.Unix())) {
		return nil
	}
	return unix.Ftruncate(fd, 0)
}

// lockTimeout bounds the wait for a program that has locked the whole file for reasons of its own.
const lockTimeout = 10 * time.Second

// lock excludes the other callers of ClaimOutput, also on other hosts, if the file system has locks. The locked byte is
// beyond all data, because some file systems enforce locks.
func lock(fd int) (unlock func()) {
	set := func(kind int16) error {
		return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Whence: io.SeekStart, Start: math.MaxInt64 - 1, Len: 1})
	}
	deadline := time.Now().Add(lockTimeout)
	for pause := time.Millisecond; set(unix.F_WRLCK) == unix.EAGAIN && time.Now().Before(deadline); pause = min(2*pause, 50*time.Millisecond) {
		time.Sleep(pause)
	}
	return func() { set(unix.F_UNLCK) }
}
