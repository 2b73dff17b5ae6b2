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

// Launches stores a record of each launched attempt, so that a restarted noded knows what its
// predecessor launched. A record is added before the job goes to the shepherd and removed once the
// job's final report is in the journal. It is safe for concurrent use.
//
// Records are appended to a single file; one file per job would cost ten times the CPU. The file
// is not synced, since a record is valid only for the boot that it names.
type Launches struct {
	name string

	mu   sync.Mutex
	file *os.File
	size int
	torn bool                  // a write has failed; its remains would hide any entry appended after them
	live map[attemptKey][]byte // encoded records, kept for compaction
}

// Record is the stored state of one launch.
type Record struct {
	Instance  string // ID of the shepherd that got the job; "" if none did
	Index     uint64 // Raft index of the message that requested the launch
	Launch    *pb.Launch
	TrackerID string // identifies the attempt's cgroups (see cgroup.Job.Name)

	// Request is the part of the encoded job.Request that must survive a restart; usually nil. A stored
	// record has it in Launch.Info.Request instead.
	Request []byte

	ClockOffsetMS int64 // the attempt clock minus the machine's monotonic clock

	Signals SignalState // initialized by Add and changed by UpdateSignals
}

// SignalState records which signals an attempt has received and when the next ones are due. Times
// are Unix milliseconds on the attempt clock, and 0 if they do not apply.
type SignalState struct {
	EndMS       int64 // current time limit
	GraceEndMS  int64 // end of the grace time after preemption
	KillMS      int64 // when SIGKILL follows the SIGTERM that was sent
	WarningSent bool  // the --signal signal was sent
	Suspended   bool
	Checkpoint  CheckpointState
	// NodeListVersion identifies the last pb.NodeList that the attempt was launched with or signaled for.
	NodeListVersion uint32
}

// CheckpointState records the warnings that an attempt with --checkpoint-signal has received.
type CheckpointState struct {
	DeadlineMS    int64  // of the latest warning; 0 if it has none
	Drains        uint32 // pb.DrainWarning.Count of the latest drain warning
	NearLimit     bool   // the warning for the current time limit was given
	WarnedOfLimit bool   // a warning for this or an earlier time limit was given
	SignalPending bool   // the signal of the latest warning has not been sent
}

// attemptKey is a comparable form of pb.Attempt.
type attemptKey struct{ job, attempt uint32 }

func launchKey(a *pb.Attempt) attemptKey { return attemptKey{a.GetJob(), a.GetAttempt()} }

// launchesCompactSize is the file size above which the launch records may be compacted.
const launchesCompactSize = 4 << 20

// Entry kinds.
const (
	recordLaunch  = 1
	recordRemoved = 2
)

// OpenLaunches opens the launch records in dir and returns those that have not been removed.
// Reading stops at an entry truncated by a machine crash.
func OpenLaunches(dir string) (*Launches, []Record, error) {
	l := &Launches{name: filepath.Join(dir, "launches"), live: map[attemptKey][]byte{}}
	b, err := os.ReadFile(l.name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("read launch records: %w", err)
	}
	records := map[attemptKey]Record{}
	for len(b) >= 5 {
		n := int(binary.BigEndian.Uint32(b))
		if n < 1 || n > len(b)-4 {
			break
		}
		frame := b[:4+n]
		b = b[4+n:]
		rec, err := parseRecord(frame[5:])
		if err != nil {
			break
		}
		k := launchKey(rec.Launch.Attempt)
		if frame[4] == recordRemoved {
			delete(records, k)
			delete(l.live, k)
			continue
		}
		records[k] = rec
		l.live[k] = frame
	}
	if err := l.compact(); err != nil {
		return nil, nil, err
	}
	out := make([]Record, 0, len(records))
	for _, rec := range records {
		out = append(out, rec)
	}
	return l, out, nil
}

var errTruncated = errors.New("truncated record")

func parseRecord(b []byte) (Record, error) {
	if len(b) < 16 {
		return Record{}, errTruncated
	}
	r := Record{Index: binary.BigEndian.Uint64(b), ClockOffsetMS: int64(binary.BigEndian.Uint64(b[8:])), Launch: new(pb.Launch)}
	b = b[16:]
	size, err := binary.Decode(b, binary.BigEndian, &r.Signals)
	if err != nil {
		return Record{}, errTruncated
	}
	b = b[size:]
	for _, text := range []*string{&r.Instance, &r.TrackerID} {
		if len(b) < 1 || len(b) < 1+int(b[0]) {
			return Record{}, errTruncated
		}
		*text = string(b[1 : 1+b[0]])
		b = b[1+b[0]:]
	}
	if err := proto.Unmarshal(b, r.Launch); err != nil {
		return Record{}, err
	}
	if r.Launch.Attempt == nil {
		return Record{}, errors.New("record has no attempt")
	}
	return r, nil
}

func encodeRecord(kind byte, r Record) ([]byte, error) {
	b := append(make([]byte, 4), kind)
	b = binary.BigEndian.AppendUint64(b, r.Index)
	b = binary.BigEndian.AppendUint64(b, uint64(r.ClockOffsetMS))
	b, err := binary.Append(b, binary.BigEndian, &r.Signals)
	if err != nil {
		return nil, err
	}
	for _, text := range []string{r.Instance, r.TrackerID} { // both fit a one-byte length
		b = append(append(b, byte(len(text))), text...)
	}
	b, err = proto.MarshalOptions{}.MarshalAppend(b, r.Launch)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b, err
}

// StripLaunch returns a copy of l without the script, environment and request. Later steps, the
// launch hooks and the epilog need the rest.
func StripLaunch(l *pb.Launch) *pb.Launch {
	info := l.GetInfo()
	out := &pb.Launch{
		Attempt:   l.Attempt,
		BootId:    l.BootId,
		JournalId: l.JournalId,
		Batch:     l.Batch,
		Uid:       l.Uid,
		Gid:       l.Gid,
		User:      l.User,
		Group:     l.Group,
		Groups:    l.Groups,
		NodeIndex: l.NodeIndex,
		StartMs:   l.StartMs,
		EndMs:     l.EndMs,
		Signal:    l.Signal,
		LeaseS:    l.LeaseS,
		Info: &pb.JobInfo{
			TimeZone:  info.GetTimeZone(),
			Sluid:     info.GetSluid(),
			HetLeader: info.GetHetLeader(),
			// The values of filename patterns.
			Name:      info.GetName(),
			ArrayJob:  info.GetArrayJob(),
			ArrayTask: info.GetArrayTask(),
			Restarts:  info.GetRestarts(),
		},
		Resources:  l.Resources,
		Settings:   l.Settings,
		Scratch:    l.Scratch,
		ProgramEnv: l.ProgramEnv,
		Progress:   l.Progress,

		CheckpointSignal: l.CheckpointSignal,
	}
	if l.NodeList != nil {
		out.NodeList = &pb.NodeList{} // only its presence matters
	}
	return out
}

// Add appends a record, with its launch reduced by StripLaunch.
func (l *Launches) Add(rec Record) error {
	launch := rec.Launch
	rec.Launch = StripLaunch(launch)
	rec.Launch.Info.Request = rec.Request
	rec.Signals = SignalState{EndMS: rec.Launch.EndMs, NodeListVersion: launch.NodeList.GetVersion()}
	b, err := encodeRecord(recordLaunch, rec)
	if err != nil {
		return fmt.Errorf("encode launch record of job %d: %w", launch.Attempt.Job, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	k := launchKey(launch.Attempt)
	l.live[k] = b
	if err = l.writeLocked(b); err != nil {
		delete(l.live, k)
	}
	return err
}

// UpdateSignals replaces the signal state in an attempt's record, if there is one. It calls latest
// while it holds the lock, so that concurrent calls cannot store an outdated state.
func (l *Launches) UpdateSignals(a *pb.Attempt, latest func() *SignalState) error {
	return l.update(a, func(rec *Record) { rec.Signals = *latest() })
}

// SetLease sets the lease in an attempt's record, if there is one.
func (l *Launches) SetLease(a *pb.Attempt, seconds uint32) error {
	return l.update(a, func(rec *Record) { rec.Launch.LeaseS = seconds })
}

// update stores an attempt's record again after calling change with the lock held.
func (l *Launches) update(a *pb.Attempt, change func(*Record)) error {
	k := launchKey(a)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.live[k] == nil {
		return nil
	}
	rec, err := parseRecord(l.live[k][5:])
	if err != nil {
		return fmt.Errorf("decode launch record of job %d: %w", a.Job, err)
	}
	change(&rec)
	b, err := encodeRecord(recordLaunch, rec)
	if err != nil {
		return fmt.Errorf("encode launch record of job %d: %w", a.Job, err)
	}
	l.live[k] = b
	return l.writeLocked(b)
}

// Remove marks an attempt's record as removed. It does nothing if there is none.
func (l *Launches) Remove(a *pb.Attempt) error {
	b, err := encodeRecord(recordRemoved, Record{Launch: &pb.Launch{Attempt: a}})
	if err != nil {
		return fmt.Errorf("encode launch record of job %d: %w", a.Job, err)
	}
	k := launchKey(a)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.live[k] == nil {
		return nil
	}
	delete(l.live, k)
	return l.writeLocked(b)
}

// writeLocked appends an entry, or compacts the file if it is torn or mostly garbage. The caller must hold
// the mutex.
func (l *Launches) writeLocked(b []byte) error {
	isMostlyGarbage := l.size+len(b) > launchesCompactSize && l.size > 2*len(l.live)*len(b)
	if isMostlyGarbage || l.torn {
		return l.compact()
	}
	if _, err := l.file.Write(b); err != nil {
		l.torn = true
		return fmt.Errorf("write launch records: %w", err)
	}
	l.size += len(b)
	return nil
}

// compact replaces the file with one that holds only the live records.
func (l *Launches) compact() error {
	f, err := os.OpenFile(l.name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("compact launch records: %w", err)
	}
	var all []byte
	for _, b := range l.live {
		all = append(all, b...)
	}
	if _, err := f.Write(all); err != nil {
		f.Close()
		return fmt.Errorf("compact launch records: %w", err)
	}
	if err := os.Rename(l.name+".new", l.name); err != nil {
		f.Close()
		return fmt.Errorf("compact launch records: %w", err)
	}
	if l.file != nil {
		l.file.Close()
	}
	l.file = f
	l.size = len(all)
	l.torn = false
	return nil
}

// Close closes the file.
func (l *Launches) Close() { l.file.Close() }
