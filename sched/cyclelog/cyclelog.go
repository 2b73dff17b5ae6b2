// Package cyclelog records scheduling cycles and replays them.
//
// A [Log] keeps the most recent cycles in a directory, each as one compressed file with the state
// snapshot, the inputs and the resulting plan. [Replay] runs the scheduler on a record again and
// checks that the plan is identical.
package cyclelog

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"muster/internal/wire"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/view"
	"muster/state"
)

// magic starts every record and contains the format version.
const magic = "muster cycle 1\n"

// suffix is the file name extension of records.
const suffix = ".cycle.zst"

// Log writes records to a directory. It is not safe for concurrent use.
type Log struct {
	dir  string
	keep int
	next uint64
	enc  *zstd.Encoder
}

// Open returns a Log that keeps the latest keep records in dir, creating the directory if
// necessary. Numbering continues after any existing records.
func Open(dir string, keep int) (*Log, error) {
	if keep < 1 {
		return nil, fmt.Errorf("cycle log: the number of records to keep is %d, want at least 1", keep)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cycle log: %w", err)
	}
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return nil, err
	}
	l := &Log{dir: dir, keep: keep, enc: enc, next: 1}
	names, err := Files(dir)
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		var n uint64
		if _, err := fmt.Sscanf(filepath.Base(names[len(names)-1]), "%d", &n); err != nil {
			return nil, fmt.Errorf("cycle log: unexpected file name %s; remove the file", names[len(names)-1])
		}
		l.next = n + 1
	}
	return l, nil
}

// Files returns the paths of the records in dir, oldest first.
func Files(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("cycle log: %w", err)
	}
	var out []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			out = append(out, filepath.Join(dir, e.Name()))
		}
	}
	slices.Sort(out)
	return out, nil
}

// Add records one cycle and deletes the oldest record if the log is full.
func (l *Log) Add(snap *state.Snapshot, now job.Time, budget sched.Budget, plan *sched.Plan) error {
	return l.add(snap, header{Now: now, Budget: budget}, plan)
}

// AddView is like Add for a cycle on v, which may have a shortlist.
func (l *Log) AddView(snap *state.Snapshot, v *view.View, now job.Time, budget sched.Budget, plan *sched.Plan) error {
	h := header{Now: now, Budget: budget, Shortlist: v.Shortlist}
	for i := 0; v.Shortlist != nil && i < len(v.Pending); i++ {
		h.Queue = append(h.Queue, v.Pending[i].Summary.ID)
	}
	slices.Sort(h.Queue)
	return l.add(snap, h, plan)
}

func (l *Log) add(snap *state.Snapshot, h header, plan *sched.Plan) error {
	var b bytes.Buffer
	b.WriteString(magic)
	head, err := json.Marshal(h)
	if err != nil {
		return err
	}
	writePart(&b, head)
	body, err := canonical(plan, snap)
	if err != nil {
		return err
	}
	writePart(&b, body)
	if err := snap.WriteSnapshot(&b); err != nil {
		return fmt.Errorf("cycle log: %w", err)
	}
	name := filepath.Join(l.dir, fmt.Sprintf("%016d%s", l.next, suffix))
	if err := os.WriteFile(name, l.enc.EncodeAll(b.Bytes(), nil), 0o600); err != nil {
		return fmt.Errorf("cycle log: %w", err)
	}
	if l.next > uint64(l.keep) {
		old := filepath.Join(l.dir, fmt.Sprintf("%016d%s", l.next-uint64(l.keep), suffix))
		if err := os.Remove(old); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("cycle log: %w", err)
		}
	}
	l.next++
	return nil
}

// header holds the scheduler's inputs other than the state.
type header struct {
	Now    job.Time
	Budget sched.Budget

	Shortlist *view.Shortlist `json:",omitempty"`
	Queue     []job.ID        `json:",omitempty"` // the sorted jobs of a view with a shortlist
}

func writePart(b *bytes.Buffer, part []byte) {
	b.Write(binary.AppendUvarint(nil, uint64(len(part))))
	b.Write(part)
}

// canonical serializes the parts of a plan that have an effect, for comparison.
func canonical(plan *sched.Plan, snap *state.Snapshot) ([]byte, error) {
	var b bytes.Buffer
	commands := feed.Commands(plan, snap)
	if change := feed.Promises(plan, snap); change != nil {
		commands = append(commands, change)
	}
	for _, c := range commands {
		fmt.Fprintf(&b, "command %d %x\n", c.Kind(), wire.Encode(nil, c))
	}
	for i := range plan.Diagnoses {
		v, err := json.Marshal(&plan.Diagnoses[i])
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(&b, "verdict %s\n", v)
	}
	fmt.Fprintf(&b, "steps %d\n", plan.Steps)
	return b.Bytes(), nil
}

// ReplayResult is the outcome of replaying one record.
type ReplayResult struct {
	Pending    int // pending jobs in the recorded state
	Starts     int
	Same       bool   // the plan equals the recorded one
	Difference string // first differing line, as recorded and as replayed
}

// Replay runs the scheduler on a recorded cycle. It returns an error only if the record cannot be
// read; a different plan is reported in the result.
func Replay(path string) (*ReplayResult, error) {
	r, err := replay(path)
	if err != nil {
		return nil, fmt.Errorf("replay %s: %w", path, err)
	}
	return r, nil
}

func replay(path string) (*ReplayResult, error) {
	compressed, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer dec.Close()
	data, err := dec.DecodeAll(compressed, nil)
	if err != nil {
		return nil, err
	}
	r := bytes.NewReader(data)
	start := make([]byte, len(magic))
	if _, err := io.ReadFull(r, start); err != nil || string(start) != magic {
		return nil, errors.New("not a cycle record, or an unsupported format version")
	}
	var h header
	head, err := readPart(r)
	if err == nil {
		err = json.Unmarshal(head, &h)
	}
	if err != nil {
		return nil, err
	}
	recorded, err := readPart(r)
	if err != nil {
		return nil, err
	}
	m := state.New()
	if err := m.Restore(r); err != nil {
		return nil, err
	}
	v := feed.NewExcluding(func(j *job.Job) bool {
		_, isQueued := slices.BinarySearch(h.Queue, j.ID)
		return h.Shortlist != nil && !isQueued
	}).Update(m.Snapshot())
	v.Shortlist = h.Shortlist
	plan := sched.Schedule(v, h.Now, h.Budget)
	again, err := canonical(plan, m.Snapshot())
	if err != nil {
		return nil, err
	}
	out := &ReplayResult{Pending: len(v.Pending), Starts: len(plan.Starts), Same: bytes.Equal(recorded, again)}
	if !out.Same {
		out.Difference = firstDifference(string(recorded), string(again))
	}
	return out, nil
}

func readPart(r *bytes.Reader) ([]byte, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	if n > uint64(r.Len()) {
		return nil, io.ErrUnexpectedEOF
	}
	part := make([]byte, n)
	_, err = io.ReadFull(r, part)
	return part, err
}

func firstDifference(a, b string) string {
	x := strings.Split(a, "\n")
	y := strings.Split(b, "\n")
	for i := 0; i < max(len(x), len(y)); i++ {
		var p, q string
		if i < len(x) {
			p = x[i]
		}
		if i < len(y) {
			q = y[i]
		}
		if p != q {
			return fmt.Sprintf("recorded %q, now %q", p, q)
		}
	}
	return ""
}

// Dir returns the log's directory.
func (l *Log) Dir() string { return l.dir }
