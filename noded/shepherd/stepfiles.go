package shepherd

import "sync"

// stepFiles are the output files of the tasks of one step. Tasks may share a file (--output=%n)
// and start concurrently, so only the first to open it truncates it.
type stepFiles struct {
	truncated sync.Map // *sync.Once by name
}

// open is openOutput for a task of the step; f is nil for other processes.
func (f *stepFiles) open(name string, keep bool) (fd int, err error) {
	if f == nil || keep {
		return openOutput(name, keep)
	}
	once, _ := f.truncated.LoadOrStore(name, new(sync.Once))
	first := false
	once.(*sync.Once).Do(func() {
		first = true
		fd, err = openOutput(name, false)
	})
	if first {
		return fd, err
	}
	return openOutput(name, true)
}

// stepKey is the key that all tasks of a step have in common.
func (k Key) stepKey() Key {
	k.Task = 0
	return k
}

// filesOf returns the files of a task's step, nil if k is not a task. The caller holds the lock.
func (s *Server) filesOf(k Key) *stepFiles {
	if k.Step == 0 || k.Epilog != 0 {
		return nil
	}
	k = k.stepKey()
	if s.files[k] == nil {
		s.files[k] = &stepFiles{}
	}
	return s.files[k]
}
