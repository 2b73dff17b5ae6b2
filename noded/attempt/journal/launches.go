package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"muster/api/pb"
	"muster/internal/diskspace"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/noded/attempt/lifecycle"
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
	torn bool // a write has failed; its remains would hide any entry appended after them
	live map[attemptKey]*launchEntry

	// version is the version.Cluster of AllowVersion. The event loop uses it, and must not wait for a write that holds mu.
	version atomic.Uint32
}

// Record is the stored state of one launch.
type Record struct {
	Instance      string     `wire:"1"` // ID of the shepherd when the job was launched
	Index         uint64     `wire:"2"` // Raft index of the message that requested the launch
	TrackerID     string     `wire:"3"` // identifies the attempt's cgroups (see cgroup.Job.Name)
	ClockOffsetMS int64      `wire:"4"` // the attempt clock minus the machine's monotonic clock
	State         State      `wire:"5"`
	Launch        *pb.Launch `wire:"-"` // see StripLaunch; stored in launchEntry.Launch
}

// State is the part of a Record that changes while the attempt runs.
type State struct {
	Deadlines lifecycle.Deadlines `wire:"1"`
	Hooks     []HookState         `wire:"2"`
	IsParked  bool                `wire:"3"` // only the attempt's data remains
}

// HookState is the state that one hook has saved.
type HookState struct {
	Name string `wire:"1"`
	Data []byte `wire:"2"`
}

// launchEntry adds or replaces a record or, if Record is nil, removes it. In the file, it is preceded by its
// length and its CRC-32, each in 4 big-endian bytes.
type launchEntry struct {
	Key    attemptKey `wire:"1"`
	Record *Record    `wire:"2"`
	Launch []byte     `wire:"3"` // encoded pb.Launch
	// Version is the cluster version for which the entry was written.
	Version version.Cluster `wire:"4"`

	unsupported error `wire:"-"` // why this build cannot use all of the entry, if a newer release has written it
}

// attemptKey is a comparable form of pb.Attempt.
type attemptKey struct {
	Job     uint32 `wire:"1"`
	Attempt uint32 `wire:"2"`
}

func launchKey(a *pb.Attempt) attemptKey { return attemptKey{a.GetJob(), a.GetAttempt()} }

const (
	frameHeaderSize = 8
	// launchesCompactSize is the file size above which the launch records may be compacted.
	launchesCompactSize = 4 << 20
)

// appendEntry appends a frame for e, without the fields that are newer than the cluster version. The version of an
// entry never falls.
func (l *Launches) appendEntry(b []byte, e *launchEntry) []byte {
	e.Version = min(max(e.Version, l.allowedVersion()), version.Newest)
	return appendFrame(b, wire.EncodeFor(e.Version, nil, e))
}

func appendFrame(b, payload []byte) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload)))
	b = binary.BigEndian.AppendUint32(b, frameChecksum(b[start:], payload))
	return append(b, payload...)
}

// frameChecksum covers the length, so that the zeros that a crash can leave are not a valid frame.
func frameChecksum(length, payload []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(length), crc32.IEEETable, payload)
}

// cutFrame returns the payload of the frame at the start of b, or false if it is truncated or damaged.
func cutFrame(b []byte) (payload, rest []byte, ok bool) {
	if len(b) < frameHeaderSize || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-frameHeaderSize) {
		return nil, b, false
	}
	end := frameHeaderSize + int(binary.BigEndian.Uint32(b))
	payload = b[frameHeaderSize:end]
	return payload, b[end:], binary.BigEndian.Uint32(b[4:]) == frameChecksum(b[:4], payload)
}

// isTornWrite reports whether b, which starts with an invalid frame, is only the first part of a frame.
func isTornWrite(b []byte) bool {
	if len(b) >= frameHeaderSize && int64(binary.BigEndian.Uint32(b)) <= int64(len(b)-frameHeaderSize) {
		return false
	}
	for i := range b { // the length itself may be damaged
		if _, _, ok := cutFrame(b[i:]); ok {
			return false
		}
	}
	return true
}

func decodeEntry(payload []byte) (*launchEntry, error) {
	e := new(launchEntry)
	if err := wire.Decode(payload, e); err != nil {
		return nil, err
	}
	// The version also covers the launch's settings and the hooks' states, which are decoded only when it is too late.
	if e.Version > version.Newest {
		e.unsupported = e.Version.Check()
	} else {
		e.unsupported = wire.DecodeStrict(payload, new(launchEntry))
	}
	if e.Record == nil {
		return e, nil
	}
	e.Record.Launch = new(pb.Launch)
	if err := proto.Unmarshal(e.Launch, e.Record.Launch); err != nil {
		return nil, err
	}
	if e.Record.Launch.Attempt == nil {
		return nil, errors.New("the launch names no attempt")
	}
	return e, nil
}

// OpenLaunches opens the launch records in dir and returns those that have not been removed. It logs and drops
// the damage that a machine crash or a full disk leaves. If a record of the current boot is otherwise damaged or is from
// a newer release, it fails and leaves the file as it is, because a job without a record would be killed.
func OpenLaunches(dir, bootID string, log *slog.Logger) (*Launches, []Record, error) {
	l := &Launches{name: filepath.Join(dir, "launches"), live: map[attemptKey]*launchEntry{}}
	l.AllowVersion(version.Oldest)
	file, err := os.ReadFile(l.name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("read launch records: %w", err)
	}
	if err := l.load(file, bootID, log); err != nil {
		return nil, nil, fmt.Errorf("%s: %w; the node's jobs keep running, but removing the file would kill them", l.name, err)
	}
	l.torn = true // on a full disk, the next write compacts the file
	if err := l.compact(); err != nil && !diskspace.IsExhausted(err) {
		return nil, nil, err
	}
	records := make([]Record, 0, len(l.live))
	for _, e := range l.live {
		records = append(records, *e.Record)
	}
	return l, records, nil
}

// load fills l from the contents of its file.
func (l *Launches) load(file []byte, bootID string, log *slog.Logger) error {
	for b := file; len(b) > 0; {
		payload, rest, ok := cutFrame(b)
		if !ok {
			// A file that contains the current boot ID was written since the last boot, so a machine crash cannot
			// explain the damage, and the jobs of its later records may still be running.
			if bytes.Contains(file, []byte(bootID)) && !isTornWrite(b) {
				return fmt.Errorf("the launch record at byte %d is damaged", len(file)-len(b))
			}
			log.Warn("dropping the damaged end of the launch records", "file", l.name, "bytes", len(b))
			break
		}
		e, err := decodeEntry(payload)
		if err != nil {
			return fmt.Errorf("decode the launch record at byte %d: %w", len(file)-len(b), err)
		}
		l.live[e.Key] = e
		if e.Record == nil {
			delete(l.live, e.Key)
		}
		b = rest
	}
	for _, e := range l.live {
		if e.Record.Launch.BootId != bootID {
			continue // only its files remain
		}
		if e.unsupported != nil {
			return fmt.Errorf("read the launch record of job %d: %w", e.Key.Job, e.unsupported)
		}
		l.AllowVersion(max(l.allowedVersion(), e.Version))
	}
	return nil
}

// StripLaunch returns a copy of l without the fields that can be large and that only the start of the batch
// script needs. The copy shares the other fields with l.
func StripLaunch(l *pb.Launch) *pb.Launch {
	out := copyFields(new(pb.Launch), l)
	out.Script = nil
	out.Nodes = nil
	out.Info = copyFields(new(pb.JobInfo), l.Info)
	out.Info.Request = nil
	out.Info.Het = nil
	out.Info.SpareNodes = ""
	if l.NodeList != nil {
		out.NodeList = copyFields(new(pb.NodeList), l.NodeList)
		out.NodeList.Hostlist = ""
	}
	return out
}

// copyFields makes dst a shallow copy of src, which may be nil, and returns dst.
func copyFields[M proto.Message](dst, src M) M {
	src.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		dst.ProtoReflect().Set(field, value)
		return true
	})
	return dst
}

// Add appends a record, whose launch the caller has reduced with StripLaunch. Its State is the result of
// latest; see Update.
func (l *Launches) Add(rec Record, latest func() *State) error {
	launch, err := proto.Marshal(rec.Launch)
	if err != nil {
		return fmt.Errorf("encode launch record of job %d: %w", rec.Launch.Attempt.Job, err)
	}
	e := &launchEntry{Key: launchKey(rec.Launch.Attempt), Record: &rec, Launch: launch}
	l.mu.Lock()
	defer l.mu.Unlock()
	rec.State = *latest()
	l.live[e.Key] = e
	if err = l.writeLocked(e); err != nil {
		delete(l.live, e.Key)
	}
	return err
}

// Update replaces the state in an attempt's record, if there is one. It calls latest while it holds the
// lock, so that concurrent calls cannot store an outdated state.
func (l *Launches) Update(a *pb.Attempt, latest func() *State) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.live[launchKey(a)]
	if e == nil {
		return nil
	}
	e.Record.State = *latest()
	return l.writeLocked(e)
}

// Remove marks an attempt's record as removed. It does nothing if there is none.
func (l *Launches) Remove(a *pb.Attempt) error {
	k := launchKey(a)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.live[k] == nil {
		return nil
	}
	delete(l.live, k)
	return l.writeLocked(&launchEntry{Key: k})
}

// writeLocked appends an entry, or compacts the file if it is torn or mostly garbage. The caller must hold
// the mutex.
func (l *Launches) writeLocked(e *launchEntry) error {
	b := l.appendEntry(nil, e)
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
	for _, e := range l.live {
		all = l.appendEntry(all, e)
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

// AllowVersion lets the records have the fields of a cluster version. Until then they omit them, so that the previous
// release can read them after a rollback. The version falls if the cluster is restored from a backup.
func (l *Launches) AllowVersion(v version.Cluster) {
	l.version.Store(uint32(min(max(v, version.Oldest), version.Newest)))
}

func (l *Launches) allowedVersion() version.Cluster { return version.Cluster(l.version.Load()) }

// EncodeHookState returns the value for HookState.Data, which likewise omits the fields that are not allowed yet.
func (l *Launches) EncodeHookState(state wire.Message) []byte {
	return wire.EncodeFor(l.allowedVersion(), nil, state)
}

// Close closes the file.
func (l *Launches) Close() { l.file.Close() }

// Len returns the number of records.
func (l *Launches) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.live)
}
