package transfer

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/progress"
	"muster/internal/sharedpath"
)

// Event is a message from Main to noded. One of its fields is set.
type Event struct {
	Progress *api.Transfer `json:",omitempty"`
	Logged   string        `json:",omitempty"` // a line that was written to User.Log, with its newline
	Warning  string        `json:",omitempty"` // an error after which the copy is tried again
	Notice   string        `json:",omitzero"`  // something about the results that belongs in the job's record
}

// maxLineBytes bounds the lines of a LineWriter.
const maxLineBytes = 8 << 10

// LineWriter passes each line that is written to it to a function, truncated if it is long.
type LineWriter struct {
	Handle func(line []byte) // the line has no newline, and is valid only during the call
	line   []byte
}

// Write implements io.Writer. It never fails.
func (w *LineWriter) Write(data []byte) (int, error) {
	for part := range bytes.Lines(data) {
		text, isEnd := bytes.CutSuffix(part, []byte("\n"))
		w.line = append(w.line, text[:min(len(text), maxLineBytes-len(w.line))]...)
		if isEnd {
			w.Handle(w.line)
			w.line = w.line[:0]
		}
	}
	return len(data), nil
}

// ParseEvent decodes a line that Main has written. It returns false for any other output, such as an error.
func ParseEvent(line []byte) (e Event, ok bool) {
	return e, json.Unmarshal(line, &e) == nil && e != Event{}
}

// meter counts the bytes of one copy. It is safe for concurrent use.
type meter struct {
	done  atomic.Int64
	total atomic.Int64 // 0 if unknown
}

// reporter sends events to noded and writes to the job's output. It is safe for concurrent use.
type reporter struct {
	req      *Request
	interval time.Duration // between progress events

	mu  sync.Mutex
	out *json.Encoder
}

func newReporter(req *Request, out io.Writer) *reporter {
	return &reporter{req: req, interval: 500 * time.Millisecond, out: json.NewEncoder(out)}
}

func (r *reporter) isSaving() bool { return len(r.req.Staging.Out) > 0 }

func (r *reporter) send(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.out.Encode(e) // fails only if noded has exited, which kills this process
}

// log appends a line to the job's output. A copy does not depend on that, so errors are ignored.
func (r *reporter) log(text string) {
	if r.req.User.Log == "" {
		return
	}
	line := "slurmstepd: " + text + "\n"
	r.send(Event{Logged: line})
	r.appendTo(r.req.User.Log, line)
}

func (r *reporter) appendTo(file, line string) {
	if f, err := sharedpath.OpenFile(file, os.O_APPEND|unix.O_NONBLOCK, 0o666&^fs.FileMode(r.req.User.Umask)); err == nil {
		if sharedpath.CheckOutput(int(f.Fd()), file, filepath.Dir(file)) == nil {
			f.WriteString(line)
		}
		f.Close()
	}
}

// notify tells the user something from any node of the job, unless text is "".
func (r *reporter) notify(text string) {
	if text == "" {
		return
	}
	r.send(Event{Notice: text})
	line := fmt.Sprintf("warning: --stage-out on node %s: %s", r.req.Node, text)
	r.log(line)
	if _, err := os.Stat(r.req.User.ScriptLog); err == nil {
		r.appendTo(r.req.User.ScriptLog, "slurmstepd: "+line+"\n")
	}
}

func (r *reporter) warn(text string) { r.send(Event{Warning: text}) }

// track runs a copy from or to path, and reports its progress meanwhile.
func (r *reporter) track(path string, run func(*meter) error) error {
	var m meter
	var log progress.Log
	start := time.Now()
	sample := func() *api.Transfer {
		status := progress.Status{Done: m.done.Load(), Total: m.total.Load(), ElapsedMS: time.Since(start).Milliseconds()}
		return &api.Transfer{Node: r.req.Node, IsOut: r.isSaving(), Path: path, Status: status}
	}
	result := make(chan error, 1)
	go func() { result <- run(&m) }()
	ticker := time.NewTicker(r.interval)
	defer ticker.Stop()
	for {
		t := sample()
		r.send(Event{Progress: t})
		if log.IsDue(t.Status) {
			r.log(fmt.Sprintf("%s: %s", t.Label(), t.Status))
		}
		select {
		case <-ticker.C:
		case err := <-result:
			if err == nil && log.HasLines() {
				r.log(fmt.Sprintf("%s: %s", t.Label(), sample().Status.Summary()))
			}
			return err
		}
	}
}
