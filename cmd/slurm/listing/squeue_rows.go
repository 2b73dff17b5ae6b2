package listing

import (
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"slices"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
)

// jobRows turns job records into the sorted lines of squeue. It formats each record as it is decoded, because a line and its
// sort key take a fifth of a record's memory, and touching new memory is the largest cost of a long listing.
type jobRows struct {
	options *squeueOptions
	table   format.Table[api.JobRecord]
	order   *format.Order
	context *format.Context // set by addChunks
	records int             // received so far

	rows rowList
	runs taskRuns
	buf  []byte
	// pendingTasks holds the pending records of arrays until all are known, because they may share a line.
	pendingTasks []*api.JobRecord
	positions    map[*api.JobRecord]int // of pendingTasks
}

// minRunTasks is the number of an array's pending tasks from which a taskRun takes less memory than their lines.
const minRunTasks = 16

func newJobRows(o *squeueOptions, table format.Table[api.JobRecord], order *format.Order, capacity int) *jobRows {
	return &jobRows{options: o, table: table, order: order, rows: make(rowList, 0, capacity), positions: map[*api.JobRecord]int{}}
}

// addChunks adds the jobs of a complete response.
func (l *jobRows) addChunks(in *cli.Invocation, chunks cli.JobChunks) error {
	err := api.DecodeJobs(chunks.Drain, func(list *api.JobList) error {
		if l.context == nil {
			l.context = in.FormatContext(list.Now, list.Cluster, l.options.keepUnits)
			l.context.Expand = l.options.expand
		}
		in.ApplyBitstrLen(list.Jobs)
		for i := range list.Jobs {
			l.addRecord(&list.Jobs[i])
		}
		return nil
	})
	for _, r := range format.JoinArrays(l.pendingTasks) {
		l.addLines(r, l.positions[r])
	}
	return err
}

// addRecord adds a job, without retaining r.
func (l *jobRows) addRecord(r *api.JobRecord) {
	l.records++
	switch {
	case !l.options.selectsRunTime(r, l.context.Now):
	case r.State == job.Pending && r.Array.JobID != 0 && !l.options.arrays:
		kept := new(*r)
		l.pendingTasks = append(l.pendingTasks, kept)
		l.positions[kept] = l.records
	default:
		l.addLines(r, l.records)
	}
}

// addLines adds a line for r, or one for each of its tasks or partitions if the options ask for that.
func (l *jobRows) addLines(r *api.JobRecord, position int) {
	parts := []*api.JobRecord{r}
	if l.options.priority {
		parts = format.SplitPartitions(parts, l.options.query.Partitions)
	}
	for i, part := range parts {
		origin := rowOrigin{position: uint32(position), partition: uint32(i)}
		if l.options.arrays && part.Array.Pending != "" {
			l.addTasks(part, origin)
		} else {
			l.addLine(part, origin)
		}
	}
}

// addTasks adds a line for each pending task of an array.
func (l *jobRows) addTasks(r *api.JobRecord, origin rowOrigin) {
	tasks := slurm.PendingTaskSet(&r.Array)
	if tasks.Len() < minRunTasks {
		for task := range format.PendingTaskRecords(r) {
			l.addLine(task, origin)
		}
		return
	}
	first := tasks.Next(0) // only this one has a planned start, so it may sort elsewhere
	l.addLine(new(format.TaskRecord(r, first, true)), origin)
	rest := tasks.Without(taskset.Of(first))
	l.runs = append(l.runs, newTaskRun(format.TaskRecord(r, 0, false), rest, func(dst []byte, task *api.JobRecord) []byte {
		return l.appendKey(dst, task, origin)
	}))
}

// rowOrigin orders lines that are equal otherwise: by the position of their record in the response, by task, and by the
// position of their partition in the record.
type rowOrigin struct{ position, partition uint32 }

func (l *jobRows) appendKey(dst []byte, r *api.JobRecord, origin rowOrigin) []byte {
	dst = l.order.AppendKey(dst, l.context, r)
	dst = binary.BigEndian.AppendUint32(dst, origin.position)
	dst = binary.BigEndian.AppendUint32(dst, r.Array.Task)
	return binary.BigEndian.AppendUint32(dst, origin.partition)
}

func (l *jobRows) addLine(r *api.JobRecord, origin rowOrigin) {
	l.buf = l.appendKey(l.buf[:0], r, origin)
	keySize := len(l.buf)
	l.buf = l.table.AppendRow(l.buf, l.context, r)
	l.rows.add(l.buf, keySize)
}

// sorted yields the lines in the order of their keys, once. A line is valid until the next.
func (l *jobRows) sorted(yield func([]byte) bool) {
	rows := l.rows.sorted()
	heap.Init(&l.runs)
	for len(rows) > 0 || len(l.runs) > 0 {
		var line []byte
		if len(l.runs) == 0 || len(rows) > 0 && bytes.Compare(rows[0].key(), l.runs[0].key) < 0 {
			line = rows[0].text()
			rows = rows[1:]
		} else {
			l.buf = l.table.AppendRow(l.buf[:0], l.context, &l.runs[0].record)
			line = l.buf
			l.runs.advance()
		}
		if !yield(line) {
			return
		}
	}
}

// sortedRow is a line of output, after the key by which it is sorted.
type sortedRow struct {
	both    []byte
	keySize uint32
	number  uint32 // orders equal keys
}

func (r *sortedRow) key() []byte  { return r.both[:r.keySize] }
func (r *sortedRow) text() []byte { return r.both[r.keySize:] }

// rowList holds lines until all are known.
type rowList []sortedRow

// add adds a copy of a key of keySize bytes, and of the line that follows it.
func (l *rowList) add(both []byte, keySize int) {
	*l = append(*l, sortedRow{bytes.Clone(both), uint32(keySize), uint32(len(*l))})
}

// sorted returns the rows in the order of their keys, and equal ones in the order in which they were added.
func (l rowList) sorted() []sortedRow {
	slices.SortFunc(l, func(a, b sortedRow) int {
		return cmp.Or(bytes.Compare(a.key(), b.key()), cmp.Compare(a.number, b.number))
	})
	return l
}
