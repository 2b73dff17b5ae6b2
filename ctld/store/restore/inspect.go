package restore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"muster/ctld/store"
	"muster/ctld/store/draft"
	"muster/state"
)

// InspectOptions selects what InspectLog does.
type InspectOptions struct {
	From, To uint64 // range of indexes to list, inclusive; a To of 0 is the end of the log
	// Replay applies each command after the newest snapshot to a state in memory, and stops at the
	// first one that fails or exceeds MaxMemory or Timeout.
	Replay    bool
	MaxMemory uint64        // bytes by which one command may grow the heap
	Timeout   time.Duration // time that one command may take
	JSON      bool          // print one JSON object per command, and nothing else
}

func openLog(data string, log *slog.Logger) (*store.OfflineLog, error) {
	cluster, name, err := store.Owner(data)
	if err != nil {
		return nil, err
	}
	if err := draft.CheckDir(data); err != nil {
		return nil, err
	}
	return store.OpenOfflineLog(store.Config{Cluster: cluster, Name: name, Dir: data, Log: log})
}

// InspectLog writes one line for each command in the Raft log of a stopped controller. With Replay,
// a line is written before its command is applied, so the last line names the culprit even if the
// process is killed. If a command exceeds a limit it keeps running after InspectLog has returned
// its error, so the caller must exit.
func InspectLog(w io.Writer, data string, opts InspectOptions, log *slog.Logger) error {
	l, err := openLog(data, log)
	if err != nil {
		return err
	}
	if !opts.JSON {
		fmt.Fprintf(w, "The log has entries %d to %d. The newest snapshot covers entries up to %d.\n", l.First, l.Last, l.SnapshotIndex)
		printHeader(w)
	}
	in := &inspection{log: l, out: w, opts: opts, printer: logPrinter{asJSON: opts.JSON}}
	done := make(chan error, 1)
	go func() { done <- errors.Join(in.run(), l.Close()) }()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		if err := in.checkLimits(); err != nil {
			return err
		}
	}
}

// inspection is one run of InspectLog.
type inspection struct {
	log     *store.OfflineLog
	out     io.Writer
	opts    InspectOptions
	printer logPrinter
	current atomic.Pointer[replayStep] // nil between commands
}

// replayStep describes the command that is being applied.
type replayStep struct {
	index   uint64
	command int // position in the entry, from 1; 0 for the advance of time that precedes them
	start   time.Time
	heap    uint64 // bytes in use at the start
}

// failure returns the error for a step that cannot be applied, with the remedy.
func (s *replayStep) failure(cause error) error {
	if store.IsFromNewerRelease(cause) {
		return fmt.Errorf("entry %d cannot be read: %w; do not skip it, but install the newer release that has written it", s.index, cause)
	}
	if s.command == 0 {
		return fmt.Errorf("entry %d fails before its first command, while processing jobs that became due: %w; "+
			"skipping it will not help; restore a backup and report the bug", s.index, cause)
	}
	return fmt.Errorf("command %d of entry %d cannot be applied: %w\nTo remove it, run this on every controller while all are stopped:\n"+
		"  muster controllers skip-entry --data DIR --command %[1]d %[2]d", s.command, s.index, cause)
}

func heapInUse() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func (in *inspection) checkLimits() error {
	step := in.current.Load()
	switch {
	case step == nil:
		return nil
	case heapInUse() > step.heap+in.opts.MaxMemory:
		return step.failure(fmt.Errorf("it takes more than %d MiB of memory (--max-memory)", in.opts.MaxMemory>>20))
	case time.Since(step.start) > in.opts.Timeout:
		return step.failure(fmt.Errorf("it takes longer than %s (--timeout)", in.opts.Timeout))
	}
	return nil
}

func (in *inspection) run() error {
	first := max(in.log.First, in.opts.From, 1)
	last := in.log.Last
	if in.opts.To != 0 {
		last = min(last, in.opts.To)
	}
	if in.opts.Replay {
		first = in.log.SnapshotIndex + 1
		if err := in.log.LoadSnapshot(); err != nil {
			return err
		}
	}
	for index := first; index <= last; index++ {
		e, err := in.log.Read(index)
		if err != nil {
			return err
		}
		out := in.out
		if index < in.opts.From {
			out = io.Discard
		}
		if !in.opts.Replay {
			in.printer.printEntry(out, e)
		} else if err := in.replay(out, e); err != nil {
			return err
		}
	}
	if in.opts.Replay && !in.opts.JSON {
		fmt.Fprintf(in.out, "All entries up to %d can be applied.\n", last)
	}
	return nil
}

// replay prints and applies the commands of an entry one at a time.
func (in *inspection) replay(out io.Writer, e *store.LogEntry) error {
	index := e.Raft.Index
	if e.Entry == nil {
		in.printer.printEntry(out, e)
		if e.Err != nil {
			return (&replayStep{index: index, command: 1}).failure(e.Err)
		}
		return nil
	}
	part := *e.Entry
	part.Commands = nil
	for n := 0; n <= len(e.Entry.Commands); n++ {
		step := &replayStep{index: index, command: n, start: time.Now(), heap: heapInUse()}
		if n > 0 {
			in.printer.printCommand(out, e, n-1)
			part.Commands = e.Entry.Commands[n-1 : n]
			step.start = time.Now() // printing may have blocked on a pager
		}
		in.current.Store(step)
		err := in.log.Apply(index, &part)
		in.current.Store(nil)
		if err != nil {
			return step.failure(err)
		}
	}
	return nil
}

const lineFormat = "%-8v %-5v %-20v %-4v %-12v %-19v %-8v %v\n"

func printHeader(w io.Writer) {
	fmt.Fprintf(w, lineFormat, "INDEX", "TERM", "TIME", "N", "USER", "COMMAND", "BYTES", "SUMMARY")
}

// logPrinter prints the entries of a log.
type logPrinter struct{ asJSON bool }

func (p logPrinter) printEntry(w io.Writer, e *store.LogEntry) {
	switch {
	case e.Err != nil:
		p.print(w, e, logLine{N: 1, Command: "(undecodable)", Bytes: len(e.Raft.Data), Summary: e.Err.Error()})
	case e.Entry == nil:
		p.print(w, e, logLine{Command: "(raft)", Bytes: len(e.Raft.Data), Summary: e.Raft.Type.String()})
	default:
		for i := range e.Entry.Commands {
			p.printCommand(w, e, i)
		}
	}
}

func (p logPrinter) printCommand(w io.Writer, e *store.LogEntry, i int) {
	c := &e.Entry.Commands[i]
	at := e.Entry.Now.Std().UTC().Format(time.RFC3339)
	p.print(w, e, logLine{Time: at, N: i + 1, User: c.Actor.User, Command: store.CommandName(c.Kind), Bytes: len(c.Body), Summary: summarize(c)})
}

// logLine describes a command, or an entry without commands.
type logLine struct {
	Index   uint64 `json:"index"`
	Term    uint64 `json:"term"`
	Time    string `json:"time,omitempty"`
	N       int    `json:"n,omitempty"` // the position in the entry, from 1
	User    string `json:"user,omitempty"`
	Command string `json:"command"`
	Bytes   int    `json:"size_bytes"`
	Summary string `json:"summary"`
}

func (p logPrinter) print(w io.Writer, e *store.LogEntry, l logLine) {
	l.Index = e.Raft.Index
	l.Term = e.Raft.Term
	if p.asJSON {
		json.NewEncoder(w).Encode(l)
		return
	}
	position := "-"
	if l.N != 0 {
		position = strconv.Itoa(l.N)
	}
	fmt.Fprintf(w, lineFormat, l.Index, l.Term, cmp.Or(l.Time, "-"), position, escape(cmp.Or(l.User, "-")), l.Command, l.Bytes, escape(l.Summary))
}

// escape makes text that a user chose safe for a terminal.
func escape(text string) string {
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// maxSummary is the length in bytes at which a summary is cut.
const maxSummary = 160

// summarize describes a command by its audit text or else by its first fields.
func summarize(e *state.Envelope) string {
	command, err := e.Decode()
	var text string
	switch c := command.(type) {
	case nil:
		text = "undecodable: " + err.Error()
	case *state.Skipped:
		text = "was " + store.CommandName(c.Original)
	case *state.Submit:
		for i := range c.Jobs {
			text += fmt.Sprintf("name=%.60s array_tasks=%d dependencies=%d ", c.Jobs[i].Request.Name, c.Jobs[i].Tasks.Len(), len(c.Jobs[i].Deps))
		}
	case *state.ChangeDestination: // its address is a secret
		text = fmt.Sprintf("UID=%d set=%t test=%t", c.UID, c.Set != nil, c.Test)
	default:
		text = cmp.Or(e.AuditText, string(appendFields(nil, "", reflect.ValueOf(c))))
	}
	if len(text) > maxSummary {
		return text[:maxSummary] + "..."
	}
	return strings.TrimSpace(text)
}

// appendFields appends the non-zero numbers and strings within v as name=value, up to maxSummary.
func appendFields(b []byte, name string, v reflect.Value) []byte {
	if len(b) > maxSummary || v.IsZero() {
		return b
	}
	switch v.Kind() {
	case reflect.Pointer:
		return appendFields(b, name, v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() {
				b = appendFields(b, field.Name, v.Field(i))
			}
		}
	case reflect.Slice:
		b = fmt.Appendf(b, "%s[%d] ", name, v.Len())
		if v.Len() > 0 {
			b = appendFields(b, name, v.Index(0))
		}
	case reflect.Array, reflect.Map: // hashes and IDs, which tell a reader nothing
	default:
		b = fmt.Appendf(b, "%s=%v ", name, v)
	}
	return b
}
