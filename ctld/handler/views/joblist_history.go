package views

import (
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"muster/accounting"
	"muster/ctld/service"
	"muster/job"
)

const (
	// historyWindow is the number of jobs and arrays of the ledger that one request searches.
	historyWindow = 10_000
	// tasksPerWindow bounds the further array tasks in a window, as a multiple of its size.
	tasksPerWindow = 10
	// historyLifetime is how long a window is reused. The jobs that finish meanwhile are still in the state.
	historyLifetime = 30 * time.Second
	// maxCachedWindows bounds the cached rows, in multiples of a full window.
	maxCachedWindows = 10
)

// jobHistory reads windows of the ledger and caches their rows. It is safe for concurrent use.
type jobHistory struct {
	window int
	cache  *searchCache[historyKey, historyRows]
}

// historyKey holds the filters that are applied while reading. Searches that differ in other filters share
// the rows.
type historyKey struct {
	scan        service.HistoryScan
	node        string
	mergesTasks bool
	// narrowedBy identifies the further filters by which records are skipped, or is zero.
	narrowedBy [sha256.Size]byte
}

// historyRows holds the latest record of each job in a window, without regard to private_data.
type historyRows struct {
	rows []jobRow
	next service.HistoryPosition // zero if the window is the oldest
}

func newJobHistory(window int) *jobHistory {
	return &jobHistory{window: window, cache: newSearchCache[historyKey, historyRows](maxCachedWindows * window)}
}

// read returns the rows of the window that begins at a position. The rows must not be modified.
func (h *jobHistory) read(ctx context.Context, core service.Core, filter *jobFilter, position service.HistoryPosition) (historyRows, error) {
	search := filter.search
	if search.Reason != "" || search.Idle {
		return historyRows{}, nil
	}
	key := historyKey{node: search.Node, mergesTasks: filter.listedArray() == 0}
	key.scan = service.HistoryScan{From: filter.since, To: filter.until, User: filter.onlyUser(), After: position, Limit: h.window}
	if key.mergesTasks {
		key.scan.MoreTasks = tasksPerWindow * h.window
	}
	key.scan.Array = job.ID(search.Array)
	window, err := h.scan(ctx, core, filter, key)
	if err != nil || filter.id.ID == 0 || search.Array != 0 {
		return window, err
	}
	return h.addJobsByID(ctx, core, filter, key, window)
}

func (h *jobHistory) scan(ctx context.Context, core service.Core, filter *jobFilter, key historyKey) (historyRows, error) {
	minJobAge := time.Duration(core.Snapshot().Cluster().Timers.MinJobAge) * time.Second
	if whole, ok := h.cache.lookup(key, core.Now()); ok { // as while a user types into the search field
		return whole, nil
	}
	scan := key.scan
	scan.Hints, key.narrowedBy = filter.hints()
	return h.cache.get(key, core.Now(), min(historyLifetime, minJobAge/2), func() (historyRows, int, error) {
		var rows finalRows
		next, err := core.Ledger().JobsBackward(ctx, scan, func(number uint64, j *job.Job) {
			if filter.matchesNode(j) && j.Times.End >= key.scan.From && (key.scan.To == 0 || j.Times.End < key.scan.To) {
				rows.add(number, j)
			}
		})
		list := rows.list
		if key.mergesTasks {
			list = mergeTasks(list)
		}
		const overhead = 100 // in rows; it bounds the number of empty windows
		const idsPerRow = 50 // in memory
		return historyRows{rows: list, next: next}, overhead + len(list) + len(rows.list)/idsPerRow, err
	})
}

// addJobsByID moves the job or array with the searched ID to the first window, however old it is.
func (h *jobHistory) addJobsByID(ctx context.Context, core service.Core, filter *jobFilter, key historyKey, window historyRows) (historyRows, error) {
	id := filter.id.ID
	result := historyRows{next: window.next}
	var found finalRows
	isArray := false
	err := core.Ledger().Jobs(ctx, accounting.Lookup{IDs: []job.ID{id}, Latest: accounting.RecentRecords}, func(j *job.Job) bool {
		isArray = isArray || j.Array.JobID == id
		isWanted := !isArray || filter.id.Tasks.Overlaps(j.Tasks())
		if isWanted && filter.matchesNode(j) {
			found.add(0, j)
		}
		return len(found.list) < h.window && (!isArray || filter.id.Tasks != nil)
	})
	if err == nil && isArray && filter.id.Tasks == nil {
		var array historyRows
		key := key
		key.scan.Array = id
		key.scan.After = service.HistoryPosition{}
		array, err = h.scan(ctx, core, filter, key)
		found.list = slices.DeleteFunc(slices.Clone(array.rows), func(row jobRow) bool { return row.array != id })
	}
	if err != nil {
		return window, err
	}
	if key.scan.After.Number == 0 {
		result.rows = found.list
	}
	for i := range window.rows {
		row := &window.rows[i]
		if row.ref.id != id && row.array != id && (row.rerunOf != 0 || filter.matches(row)) {
			result.rows = append(result.rows, *row)
		}
	}
	return result, nil
}

// finalRows collects the last record of each job. The zero value is empty.
type finalRows struct {
	list  []jobRow
	index map[jobRef]int // by identity
}

func (row *jobRow) identity() jobRef { return jobRef{id: row.ref.id, isImported: row.ref.isImported} }

// add adds a record, whose number is 0 if the record cannot be read again.
func (f *finalRows) add(number uint64, j *job.Job) {
	if j.Period(0).Continues {
		return
	}
	row := newJobRow(j)
	if number != 0 {
		row.ref.number = number
		row.ref.job = nil
	}
	if i, ok := f.index[row.identity()]; ok {
		if row.end >= f.list[i].end {
			f.list[i] = row
		}
		return
	}
	if f.index == nil {
		f.index = map[jobRef]int{}
	}
	f.index[row.identity()] = len(f.list)
	f.list = append(f.list, row)
}
