// Package filemark keeps the marks of package provenance in the extended attributes of files.
package filemark

import (
	"io"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/provenance"
)

const (
	attribute    = "user.muster.submission"
	maxMarkBytes = 512
)

// Set marks an open file, and reports whether its file system allows that.
func Set(fd int, m provenance.Mark) bool {
	return unix.Fsetxattr(fd, attribute, []byte(m.String()), 0) == nil
}

// Of returns the mark of a file, if it has one that can be read. It does not follow a link.
func Of(path string) (provenance.Mark, bool) {
	return readMark(func(buf []byte) (int, error) { return unix.Lgetxattr(path, attribute, buf) })
}

func markOf(fd int) (provenance.Mark, bool) {
	return readMark(func(buf []byte) (int, error) { return unix.Fgetxattr(fd, attribute, buf) })
}

func readMark(get func(buf []byte) (int, error)) (provenance.Mark, bool) {
	var buf [maxMarkBytes]byte
	n, err := get(buf[:])
	if err != nil {
		return provenance.Mark{}, false
	}
	return provenance.ParseMark(string(buf[:n]))
}

// outputWriter stands for all the processes that append to an output file.
const outputWriter = "output"

// ClaimOutput empties a file that has been opened for appending, unless the submission has written to it. Any number of
// processes may do that at once. isFirst says that no other process of the submission has run yet.
func ClaimOutput(fd int, s *provenance.Submission, isFirst bool) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return err
	}
	own := s.Mark(outputWriter)
	if st.Size == 0 { // the usual case needs no lock
		Set(fd, own)
		return nil
	}
	if isFirst {
		if old, ok := markOf(fd); ok && old.AtMS > s.WritesFromMS { // another job has joined while this one was starting
			return nil
		}
		Set(fd, own)
		return unix.Ftruncate(fd, 0)
	}
	defer lock(fd)()
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	old, isMarked := markOf(fd)
	if isMarked && !s.Supersedes(old) {
		return nil
	}
	canMark := Set(fd, own)
	if isCertain := canMark && (isMarked || !s.IsRestart); !isCertain && s.MayHaveWritten(time.Unix(st.Mtim.Unix())) {
		return nil
	}
	return unix.Ftruncate(fd, 0)
}

// JoinOutput takes the place of ClaimOutput for a file that an unfinished job of another submission uses. It dates the mark
// from the submission's start, so that neither job empties the file afterward.
func JoinOutput(fd int, s *provenance.Submission) {
	own := s.Mark(outputWriter)
	own.AtMS = max(own.AtMS, s.WritesFromMS)
	if old, ok := markOf(fd); !ok || old.AtMS <= own.AtMS {
		Set(fd, own)
	}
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
