package views

import (
	"context"
	"sync"
	"time"

	"muster/ctld/service"
	"muster/job"
)

const (
	// historyWindow is the number of ledger records that one request searches.
	historyWindow = 10_000
	// maxIDRecords is the number of records that a search for an ID reads in addition. A larger array is
	// found window by window.
	maxIDRecords = 500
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
	scan service.HistoryScan
	node string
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
	scan := service.HistoryScan{From: job.Time(search.Since), To: job.Time(search.Until), User: filter.historyUser(), After: position, Limit: h.window}
	minJobAge := time.Duration(core.Snapshot().Cluster().Timers.MinJobAge) * time.Second
	lifetime := min(historyLifetime, minJobAge/2)
	window, err := h.cache.get(historyKey{scan, search.Node}, core.Now(), lifetime, func() (historyRows, int, error) {
		var rows finalRows
		next, err := core.Ledger().JobsBackward(ctx, scan, func(number uint64, j *job.Job) {
			if filter.matchesNode(j) {
				rows.add(number, j)
			}
		})
		const overhead = 100 // in rows; it bounds the number of empty windows
		return historyRows{rows: rows.list, next: next}, overhead + len(rows.list), err
	})
	if err != nil || filter.id.ID == 0 {
		return window, err
	}
	return addJobsByID(ctx, core.Ledger(), filter, window, position.Number == 0)
}

// addJobsByID moves the jobs with the searched ID to the first window, however old they are.
func addJobsByID(ctx context.Context, ledger service.Ledger, filter *jobFilter, window historyRows, isFirst bool) (historyRows, error) {
	var found finalRows
	count := 0
	err := ledger.Jobs(ctx, []job.ID{filter.id.ID}, func(j *job.Job) bool {
		if filter.matchesNode(j) {
			found.add(0, j)
		}
		count++
		return count <= maxIDRecords
	})
	if err != nil || count > maxIDRecords {
		return window, err
	}
	result := historyRows{next: window.next}
	if isFirst {
		result.rows = found.list
	}
	for i := range window.rows {
		row := &window.rows[i]
		if _, isFound := found.index[row.identity()]; !isFound && filter.matches(row) {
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
	if j.Flags&(job.RequeueFlags|job.Resizing) != 0 {
		return // the job continued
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

// searchCache shares the results of expensive reads for a short time. It is safe for concurrent use.
type searchCache[Key comparable, Value any] struct {
	maxCost int

	mu      sync.Mutex
	entries map[Key]searchCacheEntry[Value]
	cost    int // of all entries
}

type searchCacheEntry[Value any] struct {
	value   Value
	cost    int
	expires job.Time
}

func newSearchCache[Key comparable, Value any](maxCost int) *searchCache[Key, Value] {
	return &searchCache[Key, Value]{maxCost: maxCost, entries: map[Key]searchCacheEntry[Value]{}}
}

// get returns the cached value of key, or else computes and caches it. A lifetime of 0 bypasses the cache.
func (c *searchCache[Key, Value]) get(key Key, now job.Time, lifetime time.Duration, compute func() (value Value, cost int, err error)) (Value, error) {
	c.mu.Lock()
	entry, ok := c.entries[key]
	c.mu.Unlock()
	if ok && lifetime > 0 && now < entry.expires {
		return entry.value, nil
	}
	value, cost, err := compute()
	if err != nil {
		var none Value
		return none, err
	}
	if lifetime > 0 {
		c.put(key, now, searchCacheEntry[Value]{value: value, cost: cost, expires: now.Add(lifetime)})
	}
	return value, nil
}

// put stores an entry. It evicts the expired entries, and then arbitrary entries until the new entry fits.
func (c *searchCache[Key, Value]) put(key Key, now job.Time, entry searchCacheEntry[Value]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, old := range c.entries {
		if other == key || old.expires <= now {
			c.evict(other)
		}
	}
	for other := range c.entries {
		if c.cost+entry.cost <= c.maxCost {
			break
		}
		c.evict(other)
	}
	c.entries[key] = entry
	c.cost += entry.cost
}

func (c *searchCache[Key, Value]) evict(key Key) {
	c.cost -= c.entries[key].cost
	delete(c.entries, key)
}
