package listing

import (
	"encoding/binary"
	"slices"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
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

	rows []jobRow
	buf  []byte
	// pendingTasks holds the pending records of arrays until all are known, because they may share a line.
	pendingTasks []*api.JobRecord
	positions    map[*api.JobRecord]int // of pendingTasks
}

// jobRow is one line of output.
type jobRow struct {
	key, text string
}

func newJobRows(o *squeueOptions, table format.Table[api.JobRecord], order *format.Order, capacity int) *jobRows {
	return &jobRows{options: o, table: table, order: order, rows: make([]jobRow, 0, capacity), positions: map[*api.JobRecord]int{}}
}

// addChunks adds the jobs of a complete response.
func (l *jobRows) addChunks(in *cli.Invocation, chunks [][]byte) error {
	read := func(onChunk func([]byte) error) (err error) {
		for i := 0; i < len(chunks) && err == nil; i++ {
			err = onChunk(chunks[i])
		}
		return err
	}
	err := api.DecodeJobs(read, func(list *api.JobList) error {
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
	if l.options.arrays {
		parts = format.SplitArrays(parts)
	}
	if l.options.priority {
		parts = format.SplitPartitions(parts, l.options.query.Partitions)
	}
	for i, part := range parts {
		l.buf = l.order.AppendKey(l.buf[:0], l.context, part)
		l.buf = binary.BigEndian.AppendUint64(l.buf, uint64(position)<<32|uint64(i)) // equal lines keep their order
		keySize := len(l.buf)
		l.buf = l.table.AppendRow(l.buf, l.context, part)
		both := string(l.buf)
		l.rows = append(l.rows, jobRow{key: both[:keySize], text: both[keySize:]})
	}
}

// sorted returns the lines in the order of their keys.
func (l *jobRows) sorted() []jobRow {
	slices.SortFunc(l.rows, func(a, b jobRow) int { return strings.Compare(a.key, b.key) })
	return l.rows
}
