package views

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

const (
	defaultJobPageSize = 50
	maxJobPageSize     = 500
	// shareSearchesFrom is the number of jobs in the state from which equal searches share a result. In a
	// smaller state, a search is cheap enough to be always current.
	shareSearchesFrom = 5000
	// searchLifetimePerJob makes a result last about 100 times as long as it took to find.
	searchLifetimePerJob = 25 * time.Microsecond
	maxSharedSearches    = 256
	// searchesPerListing is how often the jobs are searched for a client that pages through all of them without delay.
	searchesPerListing = 8
	// maxUpcomingRows bounds the rows that are kept for the next pages of all clients.
	maxUpcomingRows = 500_000
)

func jobListMethods() []service.Method {
	searcher := newJobSearcher(historyWindow)
	return []service.Method{
		service.View(viewrpc.MethodJobs, searcher.list),
		service.View(viewrpc.MethodJobTable, searcher.table),
		service.View(viewrpc.MethodSubmitChoices, listSubmitChoices),
	}
}

// jobSearcher serves job searches. It is safe for concurrent use.
type jobSearcher struct {
	history    *jobHistory
	selections *searchCache[selectionKey, *jobSelection]
	// upcoming holds the rows that follow a cursor. Each entry serves one request.
	upcoming *searchCache[selectionKey, *jobSelection]
}

// selectionKey identifies the searches that have the same result.
type selectionKey struct {
	search    v1.JobSearch
	isPrivate bool
	hasRole   bool
	caller    api.JobOwner // set only if the result depends on the caller
}

func newJobSearcher(window int) *jobSearcher {
	return &jobSearcher{
		history:    newJobHistory(window),
		selections: newSearchCache[selectionKey, *jobSelection](maxSharedSearches),
		upcoming:   newSearchCache[selectionKey, *jobSelection](maxUpcomingRows),
	}
}

func (s *jobSearcher) list(ctx context.Context, core service.Core, r *service.Request, search *v1.JobSearch) (*v1.List[v1.JobSummary], error) {
	search.Sort = cmp.Or(search.Sort, "-id") // no job moves between the pages of this order
	found, err := s.search(ctx, core, r, search)
	if err != nil {
		return nil, err
	}
	if found.historyErr != nil {
		return nil, found.historyErr
	}
	return &v1.List[v1.JobSummary]{Items: found.table.Jobs, NextCursor: found.table.NextCursor}, nil
}

func (s *jobSearcher) table(ctx context.Context, core service.Core, r *service.Request, search *v1.JobSearch) (*pages.JobTable, error) {
	found, err := s.search(ctx, core, r, search)
	if err != nil {
		return nil, err
	}
	if found.historyErr != nil {
		found.table.HistoryError = found.historyErr.Error()
	}
	return &found.table, nil
}

// search returns the caller's own copy of a selection, with the details of its jobs.
func (s *jobSearcher) search(ctx context.Context, core service.Core, r *service.Request, search *v1.JobSearch) (*jobSelection, error) {
	snap := core.Snapshot()
	limit, err := pageSize(search.Limit, defaultJobPageSize, maxJobPageSize)
	if err != nil {
		return nil, err
	}
	search.Limit = limit
	filter, err := newJobFilter(r, snap, search)
	if err != nil {
		return nil, err
	}
	key := selectionKey{search: *search, isPrivate: !filter.visibility.SeesAll() || !filter.usage.SeesAll(), hasRole: r.Caller.HasRole()}
	if key.isPrivate || search.Mine {
		key.caller = api.JobOwner{User: r.Caller.User, UID: r.Caller.UID}
	}
	selection, err := s.selectPage(ctx, core, snap, filter, key)
	if err != nil {
		return nil, err
	}
	jobs, err := loadJobs(ctx, core.Ledger(), snap, selection.page)
	if err != nil {
		return nil, err
	}
	found := *selection
	found.table.Jobs = make([]v1.JobSummary, 0, len(jobs))
	summarizer := newJobSummarizer(core, r, snap)
	for i, j := range jobs {
		if j == nil || !filter.visibility.CanSeeJob(j) { // its account may have changed since the selection
			continue
		}
		summary := summarizer.summarize(j)
		if summary.Tasks = selection.page[i].ref.tasks; summary.Tasks != nil {
			summarizer.standForArray(&summary, j)
			summary.IdleGPUs = selection.page[i].ref.arrayIdleGPUs
			summary.IdleTime = v1.Seconds(selection.page[i].ref.arrayIdleSeconds)
		}
		summary.Rerun = selection.reruns.of(j, summary.Tasks)
		found.table.Jobs = append(found.table.Jobs, summary)
	}
	return &found, nil
}

// selectPage returns the page that a search asks for, which may be shared with other requests.
func (s *jobSearcher) selectPage(ctx context.Context, core service.Core, snap *state.Snapshot, filter *jobFilter, key selectionKey) (*jobSelection, error) {
	now := core.Now()
	limit := key.search.Limit
	lifetime := time.Duration(snap.JobCount()) * searchLifetimePerJob
	if snap.JobCount() < shareSearchesFrom {
		return s.selectJobs(ctx, core, snap, filter, limit)
	}
	if key.search.Cursor == "" {
		if !key.hasRole {
			lifetime = 0
		}
		return s.selections.get(key, now, lifetime, func() (*jobSelection, int, error) {
			selection, err := s.selectJobs(ctx, core, snap, filter, limit)
			return selection, 1, err
		})
	}
	// A search visits all jobs, so it finds a fixed share of them for the next pages. Otherwise the cost of a listing
	// would be quadratic.
	entry, ok := s.upcoming.take(key, now)
	if !ok {
		found, err := s.selectJobs(ctx, core, snap, filter, max(limit, snap.JobCount()/searchesPerListing/limit*limit))
		if err != nil {
			return nil, err
		}
		entry = searchCacheEntry[*jobSelection]{value: found, cost: maxJobPageSize + len(found.page) + len(found.reruns), expires: now.Add(lifetime)}
	}
	page, rest := entry.value.cut(limit)
	if rest != nil && rest.historyErr == nil {
		key.search.Cursor = page.table.NextCursor
		entry.value = rest
		s.upcoming.put(key, now, entry)
	}
	return page, nil
}

// jobSelection is the result of a search. A cached one lacks table.Jobs, and is immutable.
type jobSelection struct {
	table      pages.JobTable
	page       []rankedJob
	window     service.HistoryPosition
	reruns     latestReruns
	historyErr error // if set, finished jobs may be missing
}

// cut splits a selection after n rows. rest is nil if no more follow.
func (s *jobSelection) cut(n int) (first, rest *jobSelection) {
	if len(s.page) <= n {
		return s, nil
	}
	first, rest = new(*s), new(*s)
	first.page = s.page[:n]
	first.table.NextCursor = jobCursor{Window: s.window, After: s.page[n-1].rank}.encode()
	rest.page = s.page[n:]
	rest.table.Offset += n
	return first, rest
}

// selectJobs returns up to size rows that follow the cursor of a search.
func (s *jobSearcher) selectJobs(ctx context.Context, core service.Core, snap *state.Snapshot, filter *jobFilter, size int) (*jobSelection, error) {
	pager, err := newJobPager(filter.search, size)
	if err != nil {
		return nil, err
	}
	list := pages.JobTable{Older: pager.cursor.Window.Number != 0}
	arrays, reruns := arrayRows{}, latestReruns{}
	add := func(row *jobRow) {
		if row.array != 0 && filter.listedArray() == 0 && (filter.id.ID != row.ref.id || row.ref.id == row.array) {
			arrays.add(row, filter.groups)
			return
		}
		list.All++
		countJobs(&list.Counts, row.group, 1)
		if filter.groups&row.group != 0 {
			pager.add(row)
		}
	}
	if !list.Older {
		records := readmodel.NewJobs(core, snap, api.JobResources)
		loads := readmodel.NewLoads(core, snap)
		now := core.Now()
		for j := range liveCandidates(snap, filter) {
			row := newJobRow(j)
			row.elapsed = runSeconds(j, now)
			reruns.add(&row, filter)
			if (filter.needsIdle() || row.array != 0) && j.State.IsActive() && filter.usage.CanSeeJob(j) {
				row.idleGPUs, row.idleSeconds = loads.IdleGPUs(j)
				row.heldGPUs = uint32(j.Listed().GPUs())
			}
			if filter.matches(&row) && filter.matchesNode(j) && filter.matchesReason(records, j) {
				add(&row)
			}
		}
	}
	history, historyErr := s.history.read(ctx, core, filter, pager.cursor.Window)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	for i := range history.rows {
		row := history.rows[i]
		isMatch := filter.matches(&row)
		if !isMatch && row.rerunOf == 0 || !withoutLive(snap, &row) {
			continue
		}
		reruns.add(&row, filter)
		if isMatch {
			add(&row)
		}
	}
	list.All += len(arrays)
	for _, array := range arrays {
		for group := runningGroup; group <= cancelledGroup; group <<= 1 {
			if array.groups&group != 0 {
				countJobs(&list.Counts, group, 1)
			}
		}
		if array.groups&filter.groups != 0 {
			pager.add(&array.row)
		}
	}
	var older service.HistoryPosition
	if filter.groups&finishedGroups != 0 {
		older = history.next
	}
	list.Truncated = history.next.Number != 0
	list.SearchedBackTo = convert.Time(history.next.End)
	list.Total = pager.total
	list.Offset = pager.skipped
	page, next := pager.finish(older)
	list.NextCursor = next
	return &jobSelection{table: list, page: page, window: pager.cursor.Window, reruns: reruns, historyErr: historyErr}, nil
}

// liveCandidates yields the jobs of the state that may match, using an index if possible.
func liveCandidates(snap *state.Snapshot, filter *jobFilter) iter.Seq[*job.Job] {
	if array := filter.listedArray(); array != 0 {
		return snap.ArrayJobs(array)
	}
	scope := state.JobScope{NotPending: filter.search.Node != "" || filter.search.Idle}
	if user := filter.onlyUser(); user != "" {
		scope.Users = []string{user}
	}
	return snap.Candidates(scope)
}

// withoutLive takes the tasks that a record of the state supersedes out of a row of the history. It reports
// whether anything is left.
func withoutLive(snap *state.Snapshot, row *jobRow) bool {
	isLive := func(id job.ID) bool { return snap.Job(id) != nil && !row.ref.isImported }
	if isLive(row.ref.id) {
		row.tasks = len(row.merged)
	}
	for _, id := range row.merged {
		if isLive(id) {
			row.tasks--
		}
	}
	return row.tasks > 0
}

func countJobs(counts *v1.JobStateCounts, group stateGroups, n int) {
	switch group {
	case runningGroup:
		counts.Running += n
	case pendingGroup:
		counts.Pending += n
	case completedGroup:
		counts.Completed += n
	case failedGroup:
		counts.Failed += n
	case cancelledGroup:
		counts.Cancelled += n
	}
}

// loadJobs returns the latest records of a page's jobs, with nil for any that the ledger has since purged.
func loadJobs(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, page []rankedJob) ([]*job.Job, error) {
	stored := map[uint64]*job.Job{}
	for _, entry := range page {
		if entry.ref.job == nil {
			stored[entry.ref.number] = nil
		}
	}
	if len(stored) > 0 {
		err := ledger.JobsByNumber(ctx, slices.Sorted(maps.Keys(stored)), func(number uint64, j *job.Job) bool {
			stored[number] = j
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	jobs := make([]*job.Job, 0, len(page))
	for _, entry := range page {
		j := cmp.Or(entry.ref.job, stored[entry.ref.number])
		if !entry.ref.isImported {
			j = cmp.Or(snap.Job(entry.ref.id), j)
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}
