package shepherd

import (
	"strconv"

	"golang.org/x/sys/unix"
)

// maxNotes bounds the notes that wait for one file.
const maxNotes = 256

// noteFile is the standard error of a batch script, from its start until its end is taken. The
// server's lock guards it.
//
// The file is not kept open. A child of forkExec closes its copies of our descriptors, and
// on NFS and FUSE close(2) waits for the server: one job's file would hold up all launches. A
// descriptor of O_PATH is closed without that, and still finds a file that was renamed.
type noteFile struct {
	fd      int
	owner   Spec     // only the identity is set
	waiting []string // the first one is being written
	dropped bool     // the last writer closes fd
}

func descriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// newNoteFile remembers an open file; nil if the process is no batch script, or descriptors have run out.
func newNoteFile(s *Spec, stderr int) *noteFile {
	if s.Key != s.Key.Attempted() {
		return nil
	}
	fd, err := unix.Open(descriptorPath(stderr), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return &noteFile{fd: fd, owner: Spec{UID: s.UID, GID: s.GID, Groups: s.Groups}}
}

// drop lets go of the file when its notes are written; f may be nil.
func (f *noteFile) drop() {
	if f == nil {
		return
	}
	f.dropped = true
	if len(f.waiting) == 0 {
		go unix.Close(f.fd) // the last reference to a deleted file asks the server, too
	}
}

// write appends a text with the owner's rights.
func (f *noteFile) write(t *thread, text string) error {
	if t == nil {
		return errThread
	}
	defer t.unbecome()
	if err := t.become(&f.owner); err != nil {
		return err
	}
	fd, err := unix.Open(descriptorPath(f.fd), unix.O_WRONLY|unix.O_APPEND|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = unix.Write(fd, []byte(text))
	return err
}

// note writes to a job's standard error. A file that hangs takes one thread, however many notes wait.
func (s *Server) note(q *Note) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.notes[q.Key]
	var err error
	switch {
	case f == nil:
		s.noted(q.Key, nil)
		return
	case len(f.waiting) == maxNotes:
		err = unix.ENOBUFS
	case len(f.waiting) == 0:
		err = s.threads.run(func(t *thread) { s.writeNotes(t, q.Key, f) })
	}
	if err != nil {
		s.noted(q.Key, err)
		return
	}
	f.waiting = append(f.waiting, q.Text)
}

// writeNotes writes those of one file until none waits.
func (s *Server) writeNotes(t *thread, k Key, f *noteFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; len(f.waiting) > 0; f.waiting = f.waiting[1:] {
		text := f.waiting[0]
		s.mu.Unlock()
		err := f.write(t, text)
		s.mu.Lock()
		s.noted(k, err)
	}
	if f.dropped {
		f.drop()
	}
}

// noted tells the daemon that it need not wait for a note any more; the caller holds the lock.
func (s *Server) noted(k Key, err error) {
	if err != nil {
		s.log.Warn("note not written", "job", k.Job, "err", err)
	}
	s.send(&Event{Noted: &k})
}
