package requestfuzz

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/internal/panics"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// appliedEntry is a Raft entry with the states before and after it.
type appliedEntry struct {
	name          string
	before, after *state.Snapshot
}

// entrySource is a request or one run of a loop, with the entries that it has caused so far.
type entrySource struct {
	name        string
	entries     int
	ledgerBytes int
}

// checker verifies the invariants and reports violations as findings.
type checker struct {
	private bool // private_data hides jobs
	source  entrySource

	unchecked    []appliedEntry        // entries since the last checkState
	snapshotSize int                   // at the last checkState
	follower     *state.Machine        // restored by the last checkState; applies the entries since
	periodicEnds map[job.ID][]job.Time // when the periodic tasks wrote a record, in the last minute

	bytesProcessed int // see bytesPerSequence
	buffer         []byte
}

func newChecker(snap *state.Snapshot) *checker {
	return &checker{
		private:      slices.Contains(snap.Cluster().Policy.Permissions.PrivateData, "jobs"),
		periodicEnds: map[job.ID][]job.Time{},
	}
}

// begin attributes the following entries to the named request or loop.
func (c *checker) begin(source string) { c.source = entrySource{name: source} }

// checkEntry checks the invariants that are cheap enough for every entry.
func (c *checker) checkEntry(e appliedEntry, entry *state.Entry, results []state.Result) {
	c.unchecked = append(c.unchecked, e)
	c.source.entries++
	if c.source.entries == maxEntriesPerRequest+1 {
		report("too many entries for "+c.source.name, "more than %d; the last is an %s", maxEntriesPerRequest, e.name)
	}
	for _, r := range results {
		if strings.HasPrefix(r.Text, "internal error") {
			report("internal error in "+e.name, "%s", r.Text)
		}
	}
	count := e.after.JobCount()
	limit := int(e.after.Cluster().Limits.MaxJobs)
	if c.source.name == schedulingCycle { // see "When the job table is full" in limits.md
		limit += int(e.after.Cluster().Limits.MaxArraySize)
	}
	if count > limit && splitsAfterCorr(e) {
		limit = max(limit, 2*int(e.after.Cluster().Limits.MaxJobs))
	}
	if count > limit && count > e.before.JobCount() {
		report("limits.max_jobs exceeded by "+e.name, "%d job records; the limit is %d", count, limit)
	}
	for id := range e.after.DiffJobs(e.before) {
		if j := e.after.Job(id); j != nil {
			checkJob(e, j)
		}
	}
	c.checkLedgerRecords(e)
	if c.follower != nil {
		if _, err := c.follower.Apply(e.after.Index(), entry); err != nil || c.follower.Snapshot().Hash() != e.after.Hash() {
			report("a restored replica diverges at "+e.name, "index %d, error %v", e.after.Index(), err)
			c.follower = nil
		}
	}
}

// splitsAfterCorr reports whether an entry changed an array that waited for aftercorr.
func splitsAfterCorr(e appliedEntry) bool {
	isAfterCorr := func(d job.Dependency) bool { return d.Kind == job.DependAfterCorr }
	for id := range e.after.DiffJobs(e.before) {
		if old := e.before.Job(id); old != nil && old.IsArrayMeta() && slices.ContainsFunc(old.Deps, isAfterCorr) {
			return true
		}
	}
	return false
}

// recordedStepBytes returns the size of the steps in the records that an entry added to the outbox.
// Steps have a limit of their own, so the bounds per entry exclude them.
func recordedStepBytes(e appliedEntry) int {
	_, first := e.before.OutboxRange()
	size := 0
	for _, j := range e.after.OutboxJobs(first) {
		size += min(int(j.Attempt.StepBytes), state.MaxStepBytes)
	}
	return size
}

// checkJob checks a job that an entry has created or changed.
func checkJob(e appliedEntry, j *job.Job) {
	old := e.before.Job(j.ID)
	r := j.Request
	if lacksMemoryLimit(j) && !lacksMemoryLimit(old) {
		kind := fmt.Sprintf("no memory limit after %s (memory unit %d, zero %t)", e.name, r.Memory.Per, r.Memory.MB == 0)
		report(kind, "job %d requests %s and has %s", j.ID, describe(r.Memory), describe(j.Alloc))
	}
	if old != nil && old.Request == r {
		return
	}
	// No operator takes part, so none of these may ever be true.
	for _, forged := range []struct {
		name  string
		isSet bool
	}{
		{"an operator's exemption from limits", r.QOSByAdmin || r.Size.ByAdmin || r.Timing.ByAdmin},
		{"an administrator's comment", r.AdminComment != ""},
		{"a raised priority", r.Nice < 0 || r.SitePriority != 0},
		{"a reboot", r.Reboot},
		{"a replica without a service", r.IsReplica() && old == nil && e.after.Service(r.Endpoint.Service) == nil},
		{"a cron schedule without a crontab", r.Cron.Spec != "" && old == nil && e.after.Crontab(j.Owner.UID) == nil},
	} {
		if forged.isSet {
			report("a user obtained "+forged.name, "job %d after an %s", j.ID, e.name)
		}
	}
}

// lacksMemoryLimit reports whether a process of j can run without a memory limit. A step needs no
// limit of its own, because its cgroup is inside the job's on the same node. j may be nil.
func lacksMemoryLimit(j *job.Job) bool {
	if j == nil || !j.State.IsActive() {
		return false
	}
	for _, share := range j.Alloc.Nodes {
		if !share.Released && (share.MemoryMB == 0 || share.MemoryMB > nodeMemoryMB) {
			return true
		}
	}
	for i := range j.Attempt.Steps {
		step := &j.Attempt.Steps[i]
		outsideJob := slices.ContainsFunc(step.Nodes, func(n job.NodeID) bool { return j.Alloc.ShareIndex(n) < 0 })
		if step.IsActive() && outsideJob {
			return true
		}
	}
	return false
}

// checkLedgerRecords checks the records that an entry added to the outbox.
func (c *checker) checkLedgerRecords(e appliedEntry) {
	_, first := e.before.OutboxRange()
	size, count := 0, 0
	for _, record := range e.after.Outbox(first) {
		c.buffer = wire.Encode(c.buffer[:0], &record)
		size += len(c.buffer)
		count++
		if record.Job != nil && c.source.name == periodicTasks {
			c.checkPeriodicRecord(record.Job.ID, e)
		}
		if size > maxLedgerBytesPerRequest {
			break
		}
	}
	if size > maxLedgerBytesPerEntry+recordedStepBytes(e) {
		report("excessive ledger growth by "+e.name+largestJobField(e), "at least %d MiB in %d records", size/mib, count)
	}
	c.bytesProcessed += size
	c.source.ledgerBytes += size
	if c.source.ledgerBytes > maxLedgerBytesPerRequest && c.source.entries > 1 {
		report("excessive ledger growth by "+c.source.name, "%d MiB in %d entries", c.source.ledgerBytes/mib, c.source.entries)
	}
}

func (c *checker) checkPeriodicRecord(id job.ID, e appliedEntry) {
	now := e.after.Now()
	recent := slices.DeleteFunc(c.periodicEnds[id], func(t job.Time) bool { return now.Sub(t) >= time.Minute })
	c.periodicEnds[id] = append(recent, now)
	if len(recent) == maxPeriodicRecordsPerMinute {
		report("the periodic tasks write records in a loop", "job %d has %d records in %v, the last from an %s", id, len(recent)+1, now.Sub(recent[0]), e.name)
	}
}

// checkState checks the growth of the snapshot and that it can be restored. It returns false if
// the state is unfit for further steps.
func (c *checker) checkState(snap *state.Snapshot) bool {
	if len(c.unchecked) == 0 {
		return true
	}
	size := snapshotSize(snap)
	c.checkGrowth(c.unchecked, c.snapshotSize, size)
	c.unchecked = nil
	c.snapshotSize = size
	c.bytesProcessed += size
	c.follower = nil
	if size > maxSnapshotBytes {
		return false
	}
	file := bytes.NewBuffer(make([]byte, 0, size))
	if err := snap.WriteSnapshot(file); err != nil {
		report("a snapshot cannot be written", "%v", err)
		return false
	}
	restored := state.New()
	if err := restored.Restore(file); err != nil {
		report("a snapshot cannot be restored", "%d MiB: %v", size/mib, err)
		return false
	}
	if restored.Snapshot().Hash() != snap.Hash() {
		report("a restored snapshot has a different hash", "index %d", snap.Index())
		return false
	}
	c.follower = restored
	return true
}

// checkGrowth searches entries, which took the snapshot from one size to another, for an entry
// that added too much. Bisection avoids writing a snapshot after every entry.
func (c *checker) checkGrowth(entries []appliedEntry, from, to int) {
	switch {
	case to-from <= maxSnapshotGrowthPerEntry:
	case len(entries) == 1:
		e := entries[0]
		if to-from <= maxSnapshotGrowthPerEntry+recordedStepBytes(e) {
			return
		}
		report("excessive snapshot growth by "+e.name+largestJobField(e), "at least %d MiB; job records went from %d to %d", (to-from)/mib, e.before.JobCount(), e.after.JobCount())
	default:
		half := len(entries) / 2
		middle := snapshotSize(entries[half].before)
		c.checkGrowth(entries[:half], from, middle)
		c.checkGrowth(entries[half:], middle, to)
	}
}

// largestJobField names the field that takes the most space in the jobs that an entry changed, to
// tell the causes of growth apart.
func largestJobField(e appliedEntry) string {
	var largest reflect.Value
	largestSize := 0
	for id := range e.after.DiffJobs(e.before) {
		v := reflect.ValueOf(e.after.Job(id))
		if size := approximateSize(v); size > largestSize {
			largest = v
			largestSize = size
		}
	}
	path := "Job"
	for v := reflect.Indirect(largest); v.Kind() == reflect.Struct; {
		field := slices.MaxFunc(slices.Collect(v.Type().Fields()), func(a, b reflect.StructField) int {
			return approximateSize(v.Field(a.Index[0])) - approximateSize(v.Field(b.Index[0]))
		})
		path += "." + field.Name
		v = reflect.Indirect(v.Field(field.Index[0]))
	}
	return " (" + path + ")"
}

// snapshotSize returns the size of snap's file, but stops counting beyond maxSnapshotBytes.
func snapshotSize(snap *state.Snapshot) int {
	var size sizeCounter
	_ = snap.WriteSnapshot(&size) // checkState reports errors other than the size
	return int(size)
}

type sizeCounter int

func (s *sizeCounter) Write(b []byte) (int, error) {
	*s += sizeCounter(len(b))
	if *s > maxSnapshotBytes {
		return 0, io.ErrShortWrite
	}
	return len(b), nil
}

// checkResponse checks that data sent to u reveals nothing about another user's jobs.
func (c *checker) checkResponse(u user, method string, data []byte) {
	c.bytesProcessed += len(data)
	if !c.private {
		return
	}
	for _, other := range users {
		if at := bytes.Index(data, []byte(other.marker())); other != u && at >= 0 {
			report("private data in the response to "+method, "%s received %.60q", u.name, data[at:])
		}
	}
}

// checkError checks the error of a call, which may be nil. Bad input must get an error that names
// the problem, never an internal one.
func (c *checker) checkError(u user, method string, err error) {
	var recovered *panics.Error
	var apiErr *api.Error
	switch {
	case err == nil, errors.Is(err, context.Canceled):
	case errors.As(err, &recovered):
		report("recovered panic in "+method, "%v", recovered.Value)
	case errors.As(err, &apiErr) && apiErr.Kind != api.ErrInternal:
		c.checkResponse(u, method, fmt.Append(nil, apiErr.Text, apiErr.Hint, apiErr.Output))
	default:
		report("internal error in "+method, "%v", err)
	}
}
