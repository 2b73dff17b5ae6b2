package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

// Launches are the records of what was launched. One is written before a job is handed to the shepherd, and struck
// out when the job's last report is in the journal. A daemon that starts finds in
// them what its predecessor launched.
//
// They are appended to one file and not synced: what a crash of the machine takes
// away it makes void too, since a record counts only for the boot that it names.
// A file for each job would cost ten times the CPU.
type Launches struct {
	name string

	mu   sync.Mutex
	file *os.File
	size int
	live map[attemptKey][]byte // frames, for writing the file anew
}

// Record is what is kept of a launch.
type Record struct {
	Instance string // of the shepherd that got the job; "" if none did
	Index    uint64 // of the message that asked for it
	Launch   *pb.Launch
	Box      string // how its box is found again (boxMark)
}

// attemptKey is a pb.Attempt that can be compared.
type attemptKey struct{ job, attempt uint32 }

func launchKey(a *pb.Attempt) attemptKey { return attemptKey{a.GetJob(), a.GetAttempt()} }

// rewriteSize is how long the file may grow before it is written anew.
const rewriteSize = 4 << 20

// The kinds of entries.
const (
	recordLaunch = 1
	recordStruck = 2
)

// OpenLaunches reads the file and returns the records that are not struck out. An
// entry that was cut off by a crash of the machine ends the file.
func OpenLaunches(dir string) (*Launches, []Record, error) {
	r := &Launches{name: filepath.Join(dir, "launches"), live: map[attemptKey][]byte{}}
	b, err := os.ReadFile(r.name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("launch records: %w", err)
	}
	kept := map[attemptKey]Record{}
	for len(b) >= 5 {
		n := int(binary.BigEndian.Uint32(b))
		if n < 1 || n > len(b)-4 {
			break
		}
		frame := b[:4+n]
		b = b[4+n:]
		one, err := parseRecord(frame[5:])
		if err != nil {
			break
		}
		k := launchKey(one.Launch.Attempt)
		if frame[4] == recordStruck {
			delete(kept, k)
			delete(r.live, k)
			continue
		}
		kept[k] = one
		r.live[k] = frame
	}
	if err := r.rewrite(); err != nil {
		return nil, nil, err
	}
	out := make([]Record, 0, len(kept))
	for _, one := range kept {
		out = append(out, one)
	}
	return r, out, nil
}

var errCutOff = errors.New("cut off")

func parseRecord(b []byte) (Record, error) {
	if len(b) < 8 {
		return Record{}, errCutOff
	}
	r := Record{Index: binary.BigEndian.Uint64(b), Launch: new(pb.Launch)}
	b = b[8:]
	for _, text := range []*string{&r.Instance, &r.Box} {
		if len(b) < 1 || len(b) < 1+int(b[0]) {
			return Record{}, errCutOff
		}
		*text, b = string(b[1:1+b[0]]), b[1+b[0]:]
	}
	if err := proto.Unmarshal(b, r.Launch); err != nil {
		return Record{}, err
	}
	if r.Launch.Attempt == nil {
		return Record{}, errors.New("no attempt in it")
	}
	return r, nil
}

func frameOf(kind byte, r Record) ([]byte, error) {
	b := append(make([]byte, 4), kind)
	b = binary.BigEndian.AppendUint64(b, r.Index)
	for _, text := range []string{r.Instance, r.Box} { // both are short
		b = append(append(b, byte(len(text))), text...)
	}
	b, err := proto.MarshalOptions{}.MarshalAppend(b, r.Launch)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b, err
}

// Bare is a launch without script, environment and request, and with what only an epilog
// wants to know only if there is one.
func Bare(l *pb.Launch) *pb.Launch {
	out := &pb.Launch{Attempt: l.Attempt, BootId: l.BootId, JournalId: l.JournalId, Batch: l.Batch, Uid: l.Uid,
		Gid: l.Gid, User: l.User, Group: l.Group, Groups: l.Groups, NodeIndex: l.NodeIndex, EndMs: l.EndMs, Signal: l.Signal, StartMs: l.StartMs, LeaseS: l.LeaseS, Info: &pb.JobInfo{TimeZone: l.GetInfo().GetTimeZone(), Sluid: l.GetInfo().GetSluid()},
		Part: &pb.Part{MemoryMb: l.GetPart().GetMemoryMb()}, Scratch: l.Scratch}
	if l.GetPrograms().GetEpilog() != "" {
		out.Programs = l.Programs
		out.Nodes = l.Nodes
		out.Part = l.Part
		out.NodeList = l.NodeList
		out.NodeCount = l.NodeCount
		out.Info = proto.CloneOf(l.Info)
		out.Info.Request = nil
	}
	return out
}

// Add writes a record.
func (r *Launches) Add(one Record) error {
	l := one.Launch
	one.Launch = Bare(l)
	b, err := frameOf(recordLaunch, one)
	if err != nil {
		return fmt.Errorf("launch record of job %d: %w", l.Attempt.Job, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.live[launchKey(l.Attempt)] = b
	return r.write(b)
}

// Strike strikes a record out.
func (r *Launches) Strike(a *pb.Attempt) error {
	b, err := frameOf(recordStruck, Record{Launch: &pb.Launch{Attempt: a}})
	if err != nil {
		return fmt.Errorf("launch record of job %d: %w", a.Job, err)
	}
	k := launchKey(a)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live[k] == nil {
		return nil
	}
	delete(r.live, k)
	return r.write(b)
}

// write appends an entry, or writes the file anew; the caller holds the lock.
func (r *Launches) write(b []byte) error {
	if r.size+len(b) > rewriteSize && r.size > 2*len(r.live)*len(b) {
		return r.rewrite()
	}
	if _, err := r.file.Write(b); err != nil {
		return fmt.Errorf("launch records: %w", err)
	}
	r.size += len(b)
	return nil
}

// rewrite puts a file with the live records in place of the one that is there.
func (r *Launches) rewrite() error {
	f, err := os.OpenFile(r.name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("launch records: %w", err)
	}
	var all []byte
	for _, b := range r.live {
		all = append(all, b...)
	}
	if _, err := f.Write(all); err != nil {
		f.Close()
		return fmt.Errorf("launch records: %w", err)
	}
	if err := os.Rename(r.name+".new", r.name); err != nil {
		f.Close()
		return fmt.Errorf("launch records: %w", err)
	}
	if r.file != nil {
		r.file.Close()
	}
	r.file = f
	r.size = len(all)
	return nil
}

// Close closes the file.
func (r *Launches) Close() { r.file.Close() }
