package report

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"time"

	"muster/health"
	"muster/internal/atomicfile"
)

const (
	// saveInterval is the shortest time between two saves that no new report requires.
	saveInterval = time.Second
	// saveTimeout is how long a report waits for its save. The fault to report may be the disk's.
	saveTimeout = 250 * time.Millisecond
	// finalSaveTimeout is how long the daemon waits for the last save when it stops.
	finalSaveTimeout = 5 * time.Second
)

// state is the content of the Reporter's file.
type state struct {
	Stream string
	Seq    uint64 // last number given to a report or an event
	BootID string
	Cursor uint64 // sequence number of the next record to read from the kernel's log
	Config health.NodeConfig

	Active  map[string][]health.Finding // by source
	Events  []health.Event              // reported but not acknowledged
	Held    []health.Event              // not yet reported, in order of first occurrence
	Dropped int                         // events that did not fit in Held

	Baselines map[string]Baseline
	Facts     health.Facts
}

// Baseline is a reading that a probe keeps for comparison, such as the highest rate of a port.
type Baseline struct {
	Value uint64
	// PerBoot means that the baseline is forgotten when the node reboots.
	PerBoot bool `json:",omitempty"`
}

// Baseline returns the value saved under name, and whether there is one.
func (r *Reporter) Baseline(name string) (value uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b, ok := r.state.Baselines[name]
	return b.Value, ok
}

// BaselineNames returns the remainder of each baseline's name that begins with prefix.
func (r *Reporter) BaselineNames(prefix string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var names []string
	for name := range r.state.Baselines {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			names = append(names, rest)
		}
	}
	return names
}

// SetBaseline saves b under name.
func (r *Reporter) SetBaseline(name string, b Baseline) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, ok := r.state.Baselines[name]; ok && old == b {
		return
	}
	if r.state.Baselines == nil {
		r.state.Baselines = map[string]Baseline{}
	}
	r.state.Baselines[name] = b
	r.markUnsaved()
}

// Cursor returns the sequence number of the next record to read from this boot's kernel log.
func (r *Reporter) Cursor() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Cursor
}

// SetCursor advances the position in the kernel's log past a record that causes no event.
func (r *Reporter) SetCursor(next uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Cursor = next
	r.markUnsaved()
}

// forgetBoot drops the state that is valid for one boot only.
func (s *state) forgetBoot() {
	s.Cursor = 0
	s.Facts = nil
	for name, b := range s.Baselines {
		if b.PerBoot {
			delete(s.Baselines, name)
		}
	}
}

func (s *state) encode() []byte {
	data, err := json.Marshal(s)
	if err != nil {
		panic(err) // state has only plain types
	}
	return data
}

// stateFile stores the state.
type stateFile struct {
	path    string
	log     *slog.Logger
	writing chan struct{} // semaphore held by a write, also after it has timed out
	failing bool          // the last write failed; guarded by writing
}

// load returns the saved state, or the zero state if there is none. It sets an unreadable file aside.
func (f *stateFile) load() state {
	var s state
	data, err := os.ReadFile(f.path)
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err == nil {
		return s
	}
	if !errors.Is(err, fs.ErrNotExist) {
		kept := f.path + ".unreadable"
		f.log.Warn("failed to read saved health findings; starting without them", "file", kept, "err", errors.Join(err, os.Rename(f.path, kept)))
	}
	return state{}
}

// write replaces the file with data, and reports whether that succeeded within the timeout. A
// slower write continues in the background.
func (f *stateFile) write(data []byte, timeout time.Duration) bool {
	deadline := time.After(timeout)
	select {
	case f.writing <- struct{}{}:
	case <-deadline:
		return false
	}
	done := make(chan bool, 1)
	go func() {
		err := atomicfile.Save(f.path, data)
		if err != nil && !f.failing {
			f.log.Error("failed to save health findings; a restart of the daemon may repeat or lose some", "err", err)
		}
		f.failing = err != nil
		<-f.writing
		done <- err == nil
	}()
	select {
	case ok := <-done:
		return ok
	case <-deadline:
		return false
	}
}
