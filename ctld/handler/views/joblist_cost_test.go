package views

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"muster/accounting/ledger"
	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/service"
	"muster/job"
)

func TestListJobs_PagingVisitsEachJobAFewTimes(t *testing.T) {
	c := newSearchCore(t, historyWindow)
	for i := range shareSearchesFrom {
		if _, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Name = fmt.Sprint(i * 37 % 1000) }); err != nil {
			t.Fatal(err)
		}
	}
	for _, sort := range []string{"-id", "name"} {
		before := c.Snapshot().ScannedRecords()
		var pages [][]string
		for cursor := ""; len(pages) == 0 || cursor != ""; {
			list, err := c.searcher.list(t.Context(), c, searchRequest("alice"), &v1.JobSearch{Sort: sort, Limit: 100, Cursor: cursor})
			if err != nil || len(pages) > shareSearchesFrom/100 {
				t.Fatalf("sort %s: got error %v after %d pages", sort, err, len(pages))
			}
			var ids []string
			for _, j := range list.Items {
				ids = append(ids, j.ID)
			}
			pages, cursor = append(pages, ids), list.NextCursor
		}
		if visits := (c.Snapshot().ScannedRecords() - before) / shareSearchesFrom; visits == 0 || visits > 2*searchesPerListing {
			t.Errorf("sort %s: %d pages visited each job %d times", sort, len(pages), visits)
		}
		filter, _ := newJobFilter(searchRequest("alice"), c.Snapshot(), &v1.JobSearch{Sort: sort})
		all, err := c.searcher.selectJobs(t.Context(), c, c.Snapshot(), filter, shareSearchesFrom)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.EqualFunc(slices.Concat(pages...), all.page, func(id string, row rankedJob) bool { return id == row.ref.id.String() }) {
			t.Errorf("sort %s: the pages differ from a single search", sort)
		}
	}
}

// diskCore is a searchCore whose history is searched in a ledger's files.
type diskCore struct {
	*searchCore
	file         *ledger.Ledger
	ignoresHints bool
	decoded      int
}

type diskLedger struct {
	*searchLedger
	core *diskCore
}

func (c *diskCore) Ledger() service.Ledger { return diskLedger{&c.searchCore.ledger, c} }

func (l diskLedger) JobsBackward(ctx context.Context, scan service.HistoryScan, f func(uint64, *job.Job)) (service.HistoryPosition, error) {
	onDisk := ledger.BackwardScan{After: ledger.Position(scan.After), Limit: scan.Limit, MoreTasks: scan.MoreTasks}
	if !l.core.ignoresHints {
		onDisk.Hints = scan.Hints
	}
	next, err := l.core.file.JobsBackward(ctx, onDisk, func(number uint64, j *job.Job) {
		l.core.decoded++
		f(number, j)
	})
	return service.HistoryPosition(next), err
}

func TestJobSearch_HintsChangeNoAnswer(t *testing.T) {
	file, err := ledger.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	c := &diskCore{searchCore: newSearchCore(t, 150), file: file}
	random := rand.New(rand.NewPCG(7, 8))
	word := func() string { return []string{"a", "Ab", "c"}[random.IntN(3)] }
	const count = 400
	var records []ledger.NumberedRecord
	for i := range job.ID(count) {
		j := c.ledger.record(i+1, "alice", word(), []job.State{job.Completed, job.Failed}[random.IntN(2)])
		j.Account, j.Alloc.Partition, j.Alloc.Nodes[0].Name = word(), word(), word()
		switch random.IntN(20) {
		case 0:
			j.ID, j.Attempt.Number = max(i, 4)-3, 1
		case 1:
			j.Request.Invocation = &job.Invocation{RerunOf: i}
		case 2, 3, 4:
			j.Array = job.Array{JobID: 1000 + i/40, Task: uint32(i)}
		}
		records = append(records, ledger.NumberedRecord{Number: uint64(i + 1), Job: j})
	}
	if err := file.Append(count, records); err != nil {
		t.Fatal(err)
	}
	answer := func(search v1.JobSearch, ignoresHints bool) (tables []any) {
		c.ignoresHints, c.decoded = ignoresHints, 0
		searcher := newJobSearcher(150)
		for search.Limit = maxJobPageSize; len(tables) == 0 || search.Cursor != ""; {
			table, err := searcher.table(t.Context(), c, searchRequest("alice"), &search)
			if err != nil {
				t.Fatal(err)
			}
			tables, search.Cursor = append(tables, table), table.NextCursor
		}
		return tables
	}
	for range 60 {
		search := v1.JobSearch{State: []string{"", "failed"}[random.IntN(2)]}
		for range 2 {
			*[]*string{&search.Text, &search.Account, &search.Partition, &search.Node}[random.IntN(4)] = word()
		}
		if !reflect.DeepEqual(answer(search, false), answer(search, true)) {
			t.Errorf("%+v: the hints changed the result", search)
		}
	}
	for _, search := range []v1.JobSearch{{Text: "none"}, {Account: "none"}, {Partition: "none"}, {Node: "none"}} {
		if answer(search, false); c.decoded > count/5 {
			t.Errorf("%+v: decoded %d of %d records", search, c.decoded, count)
		}
	}
}
