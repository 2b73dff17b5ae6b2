package format

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
)

// Order is a parsed sort specification of squeue -S.
type Order struct {
	Needs uint32 // optional record parts that the sort keys need
	keys  []orderKey
}

type orderKey struct {
	reverse bool
	append  keyFunc
}

// keyFunc appends bytes that sort as a field of r does. No result is a prefix of another.
type keyFunc func(dst []byte, x *Context, r *api.JobRecord) []byte

// defaultOrder sorts by partition, state and descending priority.
const defaultOrder = "P,t,-p"

// ParseJobOrder parses the value of squeue -S: field letters as for -o, each optionally preceded
// by - for descending order. Commas between them are optional. "" selects the default order.
func ParseJobOrder(text string) (*Order, error) {
	if text == "" {
		text = defaultOrder
	}
	o := new(Order)
	reverse := false
	bad := byte(0)
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == ',' || c == '+':
			reverse = false
			continue
		case c == ' ':
			continue
		case c == '-':
			reverse = true
			continue
		case len(text)-i >= 7 && strings.EqualFold(text[i:i+7], "cluster"):
			i += 6 // there is only one cluster
			continue
		}
		key := jobKey(c)
		if key == nil {
			bad = c // Slurm reports the last invalid letter
			continue
		}
		o.keys = append(o.keys, orderKey{reverse, key})
		reverse = false
		if f := fieldByLetter(JobFields(), c); f != nil {
			o.Needs |= f.Needs
		}
	}
	if bad != 0 {
		return nil, fmt.Errorf("Invalid sort specification: %c", bad) //lint:ignore ST1005 Slurm's text
	}
	return o, nil
}

// AppendKey appends bytes that sort as r does, so that a listing need not keep its records. As in squeue, ties are
// ordered by descending start time; jobs without one come last, by descending ID. Before that, jobs with a Place are
// ordered by it, and then by ascending ID.
func (o *Order) AppendKey(dst []byte, x *Context, r *api.JobRecord) []byte {
	for _, k := range o.keys {
		start := len(dst)
		dst = k.append(dst, x, r)
		if k.reverse {
			reverseKey(dst[start:])
		}
	}
	if r.Place == 0 {
		dst = append(dst, 0)
	} else {
		dst = appendNumbers(append(dst, 1), r.Place, uint64(baseID(r)))
	}
	if StartTime(r) == 0 {
		return appendNumbers(dst, noStart, ^uint64(baseID(r)), ^uint64(r.Het.Offset))
	}
	return appendNumbers(dst, noStart-1-startSecond(r))
}

// reverseKey makes a key sort in descending order.
func reverseKey(key []byte) {
	for i := range key {
		key[i] = ^key[i]
	}
}

// noStart sorts after every start time.
const noStart = math.MaxUint64

// startSecond returns the start time in whole seconds, which is what Slurm compares, or noStart.
func startSecond(r *api.JobRecord) uint64 {
	if start := StartTime(r); start != 0 {
		return uint64(start / 1000)
	}
	return noStart
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

// unsigned maps signed numbers to unsigned ones in the same order.
func unsigned(n int64) uint64 { return uint64(n) ^ 1<<63 }

// numberKey returns the key of a number that is not negative.
func numberKey[N ~uint16 | ~uint32 | ~uint64 | ~int64](get func(*api.JobRecord) N) keyFunc {
	return func(dst []byte, _ *Context, r *api.JobRecord) []byte { return appendNumbers(dst, uint64(get(r))) }
}

// stringKey returns a keyFunc that sorts jobs by the text that get returns. The text must not contain NUL, which ends the key.
func stringKey(get func(*api.JobRecord) string) keyFunc {
	return func(dst []byte, _ *Context, r *api.JobRecord) []byte { return append(append(dst, get(r)...), 0) }
}

// textKey returns the key of the formatted value of a field.
func textKey(letter byte) keyFunc {
	f := fieldByLetter(JobFields(), letter)
	return func(dst []byte, x *Context, r *api.JobRecord) []byte { return append(f.Text(dst, x, r), 0) }
}

// jobKey returns the sort key for a field letter, or nil if the field is not sortable.
func jobKey(letter byte) keyFunc {
	switch letter {
	case 'i':
		return idKey
	case 'c':
		return numberKey(func(r *api.JobRecord) uint32 { return MinCPUs(request(r)) })
	case 'C':
		return numberKey(func(r *api.JobRecord) uint32 { return r.Count.CPUs })
	case 'D':
		return numberKey(func(r *api.JobRecord) uint32 { return r.Count.Nodes })
	case 'e':
		return numberKey(EndTime)
	case 'G':
		return numberKey(func(r *api.JobRecord) uint32 { return r.Owner.GID })
	case 'U':
		return numberKey(func(r *api.JobRecord) uint32 { return r.Owner.UID })
	case 'l':
		return numberKey(func(r *api.JobRecord) job.Minutes { return r.Times.Limit })
	case 'L':
		return func(dst []byte, x *Context, r *api.JobRecord) []byte {
			return appendNumbers(dst, unsigned(timeLeft(r, x.Now)))
		}
	case 'm':
		return numberKey(func(r *api.JobRecord) uint64 { return r.Memory.MB })
	case 'M':
		return func(dst []byte, x *Context, r *api.JobRecord) []byte {
			return appendNumbers(dst, unsigned(r.Times.RunSeconds(r.State, x.Now)))
		}
	case 'P':
		return stringKey(func(r *api.JobRecord) string { return r.Partition })
	case 't', 'T':
		return stringKey(func(r *api.JobRecord) string { return job.StateName(r.State, r.Flags, letter == 't') })
	case 'u':
		return stringKey(func(r *api.JobRecord) string { return r.Owner.User })
	case 'p', 'Q':
		return numberKey(func(r *api.JobRecord) uint64 { return uint64(priorityTier(r))<<32 | uint64(r.Priority) })
	case 'S':
		return numberKey(startSecond)
	case 'V':
		return numberKey(func(r *api.JobRecord) job.Time { return r.Times.Submit })
	case 'n', 'O':
		return func(dst []byte, _ *Context, _ *api.JobRecord) []byte { return dst } // as in Slurm
	case 'b', 'B', 'g', 'h', 'j', 'N', 'v', 'z':
		return textKey(letter)
	}
	i := slices.IndexFunc(field.All, func(f field.Field) bool { return f.Column.Sorts && f.Column.Letter == letter })
	if i < 0 {
		return nil
	}
	switch at := field.All[i].Value.(type) {
	case field.Count:
		return numberKey(func(r *api.JobRecord) uint16 { return *at(request(r)) })
	case field.Megabytes:
		return numberKey(func(r *api.JobRecord) uint64 { return *at(request(r)) })
	}
	return textKey(letter)
}

func timeLeft(r *api.JobRecord, now job.Time) int64 {
	return int64(r.Times.Limit)*60 - r.Times.RunSeconds(r.State, now)
}

// idKey orders jobs by ID, heterogeneous components by offset and array tasks by index.
func idKey(dst []byte, _ *Context, r *api.JobRecord) []byte {
	return appendNumbers(dst, uint64(baseID(r)), uint64(r.Het.Offset), uint64(taskSortKey(r)))
}

// baseID returns the ID of the array or heterogeneous job that r belongs to, or else its own.
func baseID(r *api.JobRecord) job.ID {
	switch {
	case r.Het.Leader != 0:
		return r.Het.Leader
	case r.Array.JobID != 0:
		return r.Array.JobID
	}
	return r.ID
}

// taskSortKey returns an array task's index. The record for the pending tasks sorts last.
func taskSortKey(r *api.JobRecord) uint32 {
	if r.Array.Pending != "" {
		return job.NoTask
	}
	return r.Array.Task
}

// TaskRecord returns the record of one of the pending tasks that r stands for. Only the next to start has the array's plan.
func TaskRecord(r *api.JobRecord, task int, isNext bool) api.JobRecord {
	split := *r
	split.Array.Pending = ""
	split.Array.AllPending = nil
	split.Array.Task = uint32(task)
	if !isNext {
		split.Times.Planned, split.SchedNodes = 0, ""
	}
	return split
}

// PendingTaskRecords yields a record for each pending task that r stands for, or else r itself (squeue --array). A record is
// valid until the next.
func PendingTaskRecords(r *api.JobRecord) iter.Seq[*api.JobRecord] {
	return func(yield func(*api.JobRecord) bool) {
		tasks := slurm.PendingTaskSet(&r.Array)
		if tasks == nil {
			yield(r)
			return
		}
		var split api.JobRecord
		first := tasks.Next(0)
		for task := range tasks.All {
			split = TaskRecord(r, task, task == first)
			if !yield(&split) {
				return
			}
		}
	}
}

// JoinArrays merges pending array tasks that have their own record, because they were updated or
// held individually, into the record of the array's other pending tasks.
func JoinArrays(jobs []*api.JobRecord) []*api.JobRecord {
	pending := map[job.ID]*api.JobRecord{}
	for _, r := range jobs {
		if r.Array.Pending != "" && r.State == job.Pending {
			pending[r.Array.JobID] = r
		}
	}
	if len(pending) == 0 {
		return jobs
	}
	out := make([]*api.JobRecord, 0, len(jobs))
	joined := map[job.ID][]*taskset.Set{}
	for _, r := range jobs {
		target := pending[r.Array.JobID]
		canJoin := target != nil && r != target && r.State == job.Pending && r.Array.JobID != 0
		if !canJoin || r.Name != target.Name || r.Partition != target.Partition {
			out = append(out, r)
			continue
		}
		tasks := slurm.PendingTaskSet(&r.Array) // set for tasks that were updated as a group
		if tasks == nil {
			tasks = taskset.Of(int(r.Array.Task))
		}
		joined[r.Array.JobID] = append(joined[r.Array.JobID], tasks)
		// Slurm's squeue also omits a reason that is part of the text so far.
		if reason := Reason(r); !strings.Contains(Reason(target), reason) {
			target.Detail = Reason(target) + "," + reason
		}
	}
	for id, tasks := range joined {
		array := &pending[id].Array
		slurm.SetPendingTasks(array, taskset.Union(append(tasks, slurm.PendingTaskSet(array))...))
	}
	return out
}

// SplitPartitions expands each pending job that lists several partitions into one record per
// partition, with its priority there (squeue --priority). If only is not empty, the other
// partitions are dropped.
func SplitPartitions(jobs []*api.JobRecord, only []string) []*api.JobRecord {
	out := make([]*api.JobRecord, 0, len(jobs))
	for _, r := range jobs {
		if r.State != job.Pending || !strings.Contains(r.Partition, ",") {
			out = append(out, r)
			continue
		}
		for i, p := range strings.Split(r.Partition, ",") {
			if len(only) > 0 && !slices.Contains(only, p) {
				continue
			}
			split := *r
			split.Partition = p
			if i < len(r.Ranks) {
				split.Ranks = r.Ranks[i : i+1]
				split.Priority = r.Ranks[i].Priority
			}
			out = append(out, &split)
		}
	}
	return out
}

// priorityTier returns the priority tier of a job's partition, which outranks the job's priority.
// It is known only with squeue --priority, and is otherwise 0.
func priorityTier(r *api.JobRecord) uint32 {
	if len(r.Ranks) == 0 {
		return 0
	}
	return r.Ranks[0].Tier
}
