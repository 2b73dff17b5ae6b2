package launcher

import (
	"sync"

	"muster/noded/shepherd"
)

// stepFiles tracks the output files of one step's tasks. Tasks may share a file (--output=%n) and
// start concurrently, so only the first to open a file truncates it.
type stepFiles struct {
	truncated sync.Map // file name to *sync.Once
}

// open is like openOutput but truncates each file at most once. f is nil for processes that are
// not step tasks.
func (f *stepFiles) open(s *shepherd.Spec, name string) (fd int, err error) {
	if s.SharesOutput != nil {
		return openSharedOutput(s, name)
	}
	if f == nil || s.Append {
		return openOutput(s, name, s.Append)
	}
	once, _ := f.truncated.LoadOrStore(name, new(sync.Once))
	first := false
	once.(*sync.Once).Do(func() {
		first = true
		fd, err = openOutput(s, name, false)
	})
	if first {
		return fd, err
	}
	return openOutput(s, name, true)
}

// stepKey returns the key shared by all tasks of k's step.
func stepKey(k shepherd.Key) shepherd.Key {
	k.Task = 0
	return k
}

// stepFilesLocked returns the output files of a task's step, or nil if k is not a task. The caller
// must hold s.mu.
func (s *Server) stepFilesLocked(k shepherd.Key) *stepFiles {
	if k.Step == 0 || k.Epilog != 0 {
		return nil
	}
	k = stepKey(k)
	if s.files[k] == nil {
		s.files[k] = &stepFiles{}
	}
	return s.files[k]
}
