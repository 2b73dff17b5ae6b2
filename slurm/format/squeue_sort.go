package format

import (
	"cmp"
	"fmt"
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
	compare func(x *Context, a, b *api.JobRecord) int
}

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
		compare := jobComparator(c)
		if compare == nil {
			bad = c // Slurm reports the last invalid letter
			continue
		}
		o.keys = append(o.keys, orderKey{reverse, compare})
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

// Sort sorts jobs in place. As in squeue, ties are ordered by descending start time; jobs without
// one come last, by descending ID.
func (o *Order) Sort(jobs []*api.JobRecord, x *Context) {
	slices.SortStableFunc(jobs, func(a, b *api.JobRecord) int {
		for i := range o.keys {
			k := &o.keys[i]
			if d := k.compare(x, a, b); d != 0 {
				if k.reverse {
					return -d
				}
				return d
			}
		}
		if StartTime(a) == 0 && StartTime(b) == 0 {
			return cmp.Or(cmp.Compare(baseID(b), baseID(a)), cmp.Compare(b.Het.Offset, a.Het.Offset))
		}
		return compareStart(b, a, true)
	})
}

// compareStart compares start times. Jobs without one sort last, even if reversed says that the
// caller has swapped the arguments.
func compareStart(a, b *api.JobRecord, reversed bool) int {
	s := StartTime(a)
	t := StartTime(b)
	if s == 0 || t == 0 {
		d := cmp.Compare(boolInt(s == 0), boolInt(t == 0))
		if reversed {
			return -d
		}
		return d
	}
	return cmp.Compare(s/1000, t/1000) // Slurm compares whole seconds
}

func boolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// compareBy returns a comparison of the values that get extracts.
func compareBy[N cmp.Ordered](get func(*api.JobRecord) N) func(*Context, *api.JobRecord, *api.JobRecord) int {
	return func(_ *Context, a, b *api.JobRecord) int { return cmp.Compare(get(a), get(b)) }
}

// jobComparator returns the comparison for a field letter, or nil if the field is not sortable.
func jobComparator(letter byte) func(x *Context, a, b *api.JobRecord) int {
	switch letter {
	case 'i':
		return func(_ *Context, a, b *api.JobRecord) int { return compareID(a, b) }
	case 'c':
		return compareBy(func(r *api.JobRecord) uint32 { return MinCPUs(request(r)) })
	case 'C':
		return compareBy(func(r *api.JobRecord) uint32 { return r.Count.CPUs })
	case 'D':
		return compareBy(func(r *api.JobRecord) uint32 { return r.Count.Nodes })
	case 'e':
		return compareBy(EndTime)
	case 'G':
		return compareBy(func(r *api.JobRecord) uint32 { return r.Owner.GID })
	case 'U':
		return compareBy(func(r *api.JobRecord) uint32 { return r.Owner.UID })
	case 'l':
		return compareBy(func(r *api.JobRecord) job.Minutes { return r.Times.Limit })
	case 'L':
		return func(x *Context, a, b *api.JobRecord) int { return cmp.Compare(timeLeft(a, x.Now), timeLeft(b, x.Now)) }
	case 'm':
		return compareBy(func(r *api.JobRecord) uint64 { return r.Memory.MB })
	case 'M':
		return func(x *Context, a, b *api.JobRecord) int {
			return cmp.Compare(a.Times.RunSeconds(a.State, x.Now), b.Times.RunSeconds(b.State, x.Now))
		}
	case 'P':
		return compareBy(func(r *api.JobRecord) string { return r.Partition })
	case 't', 'T':
		return compareBy(func(r *api.JobRecord) string { return job.StateName(r.State, r.Flags, letter == 't') })
	case 'u':
		return compareBy(func(r *api.JobRecord) string { return r.Owner.User })
	case 'p', 'Q':
		return compareBy(func(r *api.JobRecord) uint64 { return uint64(priorityTier(r))<<32 | uint64(r.Priority) })
	case 'S':
		return func(_ *Context, a, b *api.JobRecord) int { return compareStart(a, b, false) }
	case 'V':
		return compareBy(func(r *api.JobRecord) job.Time { return r.Times.Submit })
	case 'n', 'O':
		return func(*Context, *api.JobRecord, *api.JobRecord) int { return 0 } // as in Slurm
	case 'b', 'B', 'g', 'h', 'j', 'N', 'v', 'z':
		return compareByText(letter)
	}
	i := slices.IndexFunc(field.All, func(f field.Field) bool { return f.Column.Sorts && f.Column.Letter == letter })
	if i < 0 {
		return nil
	}
	switch at := field.All[i].Value.(type) {
	case field.Count:
		return compareBy(func(r *api.JobRecord) uint16 { return *at(request(r)) })
	case field.Megabytes:
		return compareBy(func(r *api.JobRecord) uint64 { return *at(request(r)) })
	}
	return compareByText(letter)
}

// compareByText returns a comparison of the formatted values of a field.
func compareByText(letter byte) func(x *Context, a, b *api.JobRecord) int {
	f := fieldByLetter(JobFields(), letter)
	return func(x *Context, a, b *api.JobRecord) int {
		return strings.Compare(string(f.Text(nil, x, a)), string(f.Text(nil, x, b)))
	}
}

func timeLeft(r *api.JobRecord, now job.Time) int64 {
	return int64(r.Times.Limit)*60 - r.Times.RunSeconds(r.State, now)
}

// compareID orders jobs by ID, heterogeneous components by offset and array tasks by index.
func compareID(a, b *api.JobRecord) int {
	if d := cmp.Compare(baseID(a), baseID(b)); d != 0 {
		return d
	}
	if d := cmp.Compare(a.Het.Offset, b.Het.Offset); d != 0 {
		return d
	}
	return cmp.Compare(taskSortKey(a), taskSortKey(b))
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

// SplitArrays expands the pending tasks of each array into one record per task (squeue --array).
func SplitArrays(jobs []*api.JobRecord) []*api.JobRecord {
	out := make([]*api.JobRecord, 0, len(jobs))
	for _, r := range jobs {
		tasks := slurm.PendingTaskSet(&r.Array)
		if tasks == nil {
			out = append(out, r)
			continue
		}
		first := tasks.Next(0)
		for task := range tasks.All {
			split := *r
			split.Array.Pending = ""
			split.Array.AllPending = nil
			split.Array.Task = uint32(task)
			if task != first { // the plan is that of the next task
				split.Times.Planned, split.SchedNodes = 0, ""
			}
			out = append(out, &split)
		}
	}
	return out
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
