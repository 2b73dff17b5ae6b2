package launcher

import (
	"strconv"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// maxQueuedMessages bounds the messages waiting to be written to one file.
const maxQueuedMessages = 256

// messageFile refers to a batch script's stderr, from its start until its exit is acknowledged. It
// is guarded by Server.mu.
//
// The file is held through an O_PATH descriptor and reopened for each write. Without isolation, a
// child closes its copies of the shepherd's descriptors, and on NFS and FUSE close(2) waits for the
// server, so one job's open file could block all launches. Closing an O_PATH descriptor does not
// wait, and the descriptor still follows a rename.
type messageFile struct {
	fd       int
	owner    shepherd.Spec // only UID, GID and Groups are set
	queue    []string      // the first entry is being written
	released bool          // released; the last writer closes fd
}

func descriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// newMessageFile returns a reference to the open file stderr. It returns nil if the process is not
// a batch script or no descriptor is available.
func newMessageFile(s *shepherd.Spec, stderr int) *messageFile {
	if s.Key != s.Key.AttemptKey() {
		return nil
	}
	fd, err := unix.Open(descriptorPath(stderr), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return &messageFile{fd: fd, owner: shepherd.Spec{UID: s.UID, GID: s.GID, Groups: s.Groups}}
}

// release closes the file once its queued messages have been written. f may be nil.
func (f *messageFile) release() {
	if f == nil {
		return
	}
	f.released = true
	if len(f.queue) == 0 {
		// Dropping the last reference to a deleted file also waits for the server.
		go unix.Close(f.fd)
	}
}

// write appends text to the file with its owner's permissions.
func (f *messageFile) write(t *thread, text string) error {
	defer t.resetIdentity()
	if err := t.impersonate(&f.owner); err != nil {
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

// queueMessage queues a message for a job's stderr. A hanging file occupies one thread, however
// many messages are queued for it.
func (s *Server) queueMessage(req *shepherd.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.messageFiles[req.Key]
	var err error
	switch {
	case f == nil:
		s.messageDoneLocked(req.Key, nil)
		return
	case len(f.queue) == maxQueuedMessages:
		err = unix.ENOBUFS
	case len(f.queue) == 0:
		err = s.threads.submit(&work{uid: f.owner.UID, attempt: req.Key, run: func(t *thread) { s.flushMessages(t, req.Key, f) }})
	}
	if err != nil {
		s.messageDoneLocked(req.Key, err)
		return
	}
	f.queue = append(f.queue, req.Text)
}

// flushMessages writes the queued messages of one file until none remain.
func (s *Server) flushMessages(t *thread, k shepherd.Key, f *messageFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; len(f.queue) > 0; f.queue = f.queue[1:] {
		text := f.queue[0]
		s.mu.Unlock()
		err := f.write(t, text)
		s.mu.Lock()
		s.messageDoneLocked(k, err)
	}
	if f.released {
		f.release()
	}
}

// messageDoneLocked tells noded that a message has been written or has failed. The caller must
// hold s.mu.
func (s *Server) messageDoneLocked(k shepherd.Key, err error) {
	if err != nil {
		s.log.Warn("failed to write message to job output", "job", k.Job, "err", err)
	}
	s.sendLocked(&shepherd.Event{MessageWritten: &k})
}
