package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/jobs"
	"muster/ctld/service"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

// searchCore is a controller with a history, in which every pending job waits for resources.
type searchCore struct {
	*handlertest.Core
	ledger   searchLedger
	searcher *jobSearcher
}

func newSearchCore(t testing.TB, window int) *searchCore {
	return &searchCore{Core: handlertest.New(t, admit.Methods(), accounts.Methods(), jobs.Methods()), searcher: newJobSearcher(window)}
}

func (c *searchCore) Ledger() service.Ledger           { return &c.ledger }
func (c *searchCore) Live(string) (api.NodeLive, bool) { return api.NodeLive{}, false }

func (c *searchCore) Diagnosis(job.ID) (sched.Diagnosis, bool) {
	return sched.Diagnosis{Reasons: waitsForResources}, true
}

var waitsForResources = []job.PendingReason{{Reason: job.ReasonResources}}

// searchLedger holds records in the order of their end.
type searchLedger struct {
	service.Ledger
	records []*job.Job
	err     error
}

func (l *searchLedger) JobsBackward(_ context.Context, scan service.HistoryScan, f func(uint64, *job.Job)) (service.HistoryPosition, error) {
	n := uint64(len(l.records))
	if scan.After.Number != 0 {
		n = scan.After.Number - 1
	}
	for ; n > 0 && l.err == nil; n-- {
		if scan.Limit == 0 {
			return service.HistoryPosition{End: l.records[n].Times.End, Number: n + 1}, nil
		}
		scan.Limit--
		f(n, l.records[n-1])
	}
	return service.HistoryPosition{}, l.err
}

func (l *searchLedger) JobsByNumber(_ context.Context, numbers []uint64, f func(uint64, *job.Job) bool) error {
	for _, n := range numbers {
		f(n, l.records[n-1])
	}
	return nil
}

func (l *searchLedger) Jobs(_ context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error {
	for _, j := range l.records {
		if (slices.Contains(lookup.IDs, j.ID) || slices.Contains(lookup.IDs, j.Array.JobID)) && !f(j) {
			break
		}
	}
	return nil
}

var searchUsers = map[string]uint32{"root": 0, "alice": 1000, "bob": 1001}

// record appends a record that ends at the time of its own number.
func (l *searchLedger) record(id job.ID, user, name string, end job.State) *job.Job {
	j := &job.Job{
		ID: id, State: end, Account: "old", Owner: &job.Owner{UID: searchUsers[user], User: user}, Request: &job.Request{Name: name},
		Alloc: &job.Allocation{Partition: "debug", Nodes: []job.Share{{Name: "n2"}}},
		Times: job.Times{Submit: 1, Start: 1, End: job.Time(len(l.records) + 1)},
	}
	l.records = append(l.records, j)
	return j
}

func searchRequest(user string) *service.Request {
	return &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: searchUsers[user], User: user, GroupNames: handlertest.Groups(searchUsers[user])}}
}

func (c *searchCore) search(t testing.TB, user string, search v1.JobSearch) *pages.JobTable {
	t.Helper()
	list, err := c.searcher.table(t.Context(), c, searchRequest(user), &search)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func listedIDs(list *pages.JobTable) string {
	var ids []string
	for _, j := range list.Jobs {
		ids = append(ids, j.ID)
	}
	return strings.Join(ids, " ")
}

// newSearchFixture has the running job 1, the pending jobs 2 to 4, and the finished jobs 101 to 103.
func newSearchFixture(t *testing.T, window int) *searchCore {
	c := newSearchCore(t, window)
	c.RunJob(t, "n1")
	submit := func(uid uint32, edit func(*api.SubmitJob)) {
		if _, err := c.Submit(t, uid, edit); err != nil {
			t.Fatal(err)
		}
	}
	submit(1001, func(j *api.SubmitJob) { j.Request.Name = "Train" })
	submit(1000, func(j *api.SubmitJob) {
		j.Array = "0-9%2"
		j.Request.Partitions = []string{"debug", "one"}
	})
	submit(1000, func(j *api.SubmitJob) { j.Hold = true })
	c.ledger.record(101, "alice", "pretrain", job.Completed)
	c.ledger.record(102, "bob", "eval", job.NodeFail).Flags = job.Requeued
	c.ledger.record(102, "bob", "eval", job.Timeout)
	c.ledger.record(103, "alice", "eval", job.Cancelled)
	c.ledger.record(1, "alice", "j", job.Failed) // an earlier attempt of the running job
	return c
}

func TestJobSearch(t *testing.T) {
	c := newSearchFixture(t, historyWindow)
	for _, line := range []string{"add account parent", "add account old parent=parent"} {
		if _, err := c.Sacctmgr(t, 0, line); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		search v1.JobSearch
		want   string
	}{
		{v1.JobSearch{}, "1 2 3 4 103 102 101"},
		{v1.JobSearch{Sort: "-id"}, "103 102 101 4 3 2 1"},
		{v1.JobSearch{Sort: "name"}, "102 103 1 3 4 101 2"},
		{v1.JobSearch{Text: " TRAIN"}, "2 101"},
		{v1.JobSearch{Text: "bo"}, "2 102"},
		{v1.JobSearch{Text: "102"}, "102"},
		{v1.JobSearch{Text: "3_7"}, "3"},
		{v1.JobSearch{Text: "3_10"}, ""},
		{v1.JobSearch{State: "running"}, "1"},
		{v1.JobSearch{State: "failed"}, "102"},
		{v1.JobSearch{State: "finished"}, "103 102 101"},
		{v1.JobSearch{Mine: true}, "1 3 4 103 101"},
		{v1.JobSearch{User: "bob"}, "2 102"},
		{v1.JobSearch{Account: "old"}, "103 102 101"},
		{v1.JobSearch{Account: "parent", State: "finished"}, "103 102 101"},
		{v1.JobSearch{Partition: "one"}, "3"},
		{v1.JobSearch{Node: "n1"}, "1"},
		{v1.JobSearch{Node: "n2"}, "103 102 101"},
		{v1.JobSearch{Reason: "Resources"}, "2 3"},
		{v1.JobSearch{Reason: "JobHeldUser"}, "4"},
		{v1.JobSearch{Since: convert.Time(4)}, "1 2 3 4 103"},
		{v1.JobSearch{Since: convert.Time(2), Until: convert.Time(4)}, "102"},
		{v1.JobSearch{Since: convert.Time(-5000)}, "1 2 3 4 103 102 101"},
		{v1.JobSearch{Until: v1.Time{Time: time.Unix(0, 0)}}, ""},
	} {
		if got := listedIDs(c.search(t, "alice", tt.search)); got != tt.want {
			t.Errorf("%+v: got jobs %q, want %q", tt.search, got, tt.want)
		}
	}

	list := c.search(t, "alice", v1.JobSearch{State: "pending"})
	if want := (v1.JobStateCounts{Running: 1, Pending: 3, Completed: 1, Failed: 1, Cancelled: 1}); list.Counts != want || list.Total != 3 {
		t.Errorf("got counts %+v and total %d, want %+v and 3", list.Counts, list.Total, want)
	}
	if other := list.Jobs[0]; other.CanModify || other.ReasonText != "Waiting for free resources" {
		t.Errorf("another user's job: got %+v", other)
	}
	if array := list.Jobs[1]; !array.CanModify || array.PendingTasks != "0-9%2" || array.PendingTaskCount != 10 {
		t.Errorf("array: got %+v", array)
	}
}

func TestJobSearch_ArrayIsOneRow(t *testing.T) {
	c := newSearchFixture(t, historyWindow)
	addTasks := func(array, firstID job.ID, states ...job.State) {
		for i, end := range states {
			c.ledger.record(firstID+job.ID(i), "alice", "sweep", end).Array = job.Array{JobID: array, Task: uint32(100 + i)}
		}
	}
	addTasks(3, 200, job.Completed, job.Failed, job.Timeout) // of the array whose other tasks are pending
	addTasks(300, 300, job.Completed, job.Failed, job.Completed)
	for _, tt := range []struct {
		search v1.JobSearch
		want   string
	}{
		{v1.JobSearch{}, "1 2 3 4 300 103 102 101"},
		{v1.JobSearch{State: "failed"}, "300 3 102"},
		{v1.JobSearch{Text: "300"}, "300"},
		{v1.JobSearch{Text: "300_101"}, "300_101"},
		{v1.JobSearch{Text: "302"}, "300_102"},
		{v1.JobSearch{Array: 3}, "3 3_102 3_101 3_100"},
		{v1.JobSearch{Array: 3, State: "failed"}, "3_102 3_101"},
	} {
		if got := listedIDs(c.search(t, "alice", tt.search)); got != tt.want {
			t.Errorf("%+v: got jobs %q, want %q", tt.search, got, tt.want)
		}
	}
	list := c.search(t, "alice", v1.JobSearch{State: "failed"})
	if got, want := list.Jobs[1].Tasks, (v1.JobStateCounts{Pending: 10, Completed: 1, Failed: 2}); *got != want || list.Counts.Failed != 3 || list.All != 8 {
		t.Errorf("got the tasks %+v and the counts %+v, want %+v and 3 failed rows", got, list.Counts, want)
	}
}

func TestJobSearch_CountsCanceledTasksAtOnce(t *testing.T) {
	c := newSearchCore(t, historyWindow)
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = "0-9" })
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Call(t, 1000, api.MethodCancel, &api.CancelRequest{Jobs: []string{id.String() + "_[0-4]"}}, &api.CancelReply{}); err != nil {
		t.Fatal(err)
	}
	check := func(when string) {
		got := c.search(t, "alice", v1.JobSearch{}).Jobs[0].Tasks
		if want := (v1.JobStateCounts{Pending: 5, Cancelled: 5}); *got != want {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	check("before the history has the tasks")
	for _, j := range c.Snapshot().OutboxJobs(0) {
		c.ledger.records = append(c.ledger.records, j)
	}
	c.Time = c.Time.Add(historyLifetime)
	check("afterward")
}

func TestJobSearch_Paging(t *testing.T) {
	c := newSearchFixture(t, 3)
	search := v1.JobSearch{Sort: "-id", Limit: 2}
	var pages []string
	for {
		list := c.search(t, "alice", search)
		pages = append(pages, fmt.Sprintf("%s truncated=%t", listedIDs(list), list.Truncated))
		if list.NextCursor == "" {
			break
		}
		search.Cursor = list.NextCursor
		if len(pages) == 2 { // a job that arrives before the cursor must not shift the pages
			c.Submit(t, 1000, nil)
		}
	}
	want := []string{"103 102 truncated=true", "4 3 truncated=true", "2 1 truncated=true", "101 truncated=false"}
	if !slices.Equal(pages, want) {
		t.Errorf("got pages %q, want %q", pages, want)
	}
	if got := listedIDs(c.search(t, "alice", v1.JobSearch{Text: "101"})); got != "101" {
		t.Errorf("search for an ID beyond the window: got jobs %q", got)
	}
}

func TestListJobs_ContinuesInOlderWindows(t *testing.T) {
	c := newSearchFixture(t, 3)
	got := readPages(t, func(j v1.JobSummary) string { return j.ID }, func(cursor string) (*v1.List[v1.JobSummary], error) {
		return c.searcher.list(t.Context(), c, searchRequest("alice"), &v1.JobSearch{Sort: "-id", Limit: 4, Cursor: cursor})
	})
	if want := "[[103 102 4 3] [2 1] [101]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestJobSearch_PagesCoverAllJobs(t *testing.T) {
	c := newSearchCore(t, historyWindow)
	const count = 100
	for i := range count {
		c.ledger.record(job.ID(1+i*37%count), "alice", fmt.Sprintf("a \"name\"\n%d", i%3), job.Completed)
	}
	for _, sort := range []string{"", "id", "-name", "user", "-end"} {
		search := v1.JobSearch{Sort: sort, Limit: 3}
		var got []string
		for list := (&pages.JobTable{NextCursor: "first"}); list.NextCursor != ""; search.Cursor = list.NextCursor {
			list = c.search(t, "alice", search)
			got = append(got, listedIDs(list))
		}
		if want := listedIDs(c.search(t, "alice", v1.JobSearch{Sort: sort, Limit: count})); strings.Join(got, " ") != want {
			t.Errorf("sort %q: got pages %q, want %q", sort, got, want)
		}
	}
}

func TestJobSearch_PrivateData(t *testing.T) {
	c := newSearchFixture(t, historyWindow)
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"jobs"}
	cluster.Timers.MinJobAge = 300 // enables the history cache, which the callers share
	c.MustApply(t, &state.Configure{Cluster: cluster})
	for _, tt := range []struct {
		user   string
		search v1.JobSearch
		want   string
	}{
		{"root", v1.JobSearch{}, "1 2 3 4 103 102 101"},
		{"root", v1.JobSearch{User: "alice"}, "1 3 4 103 101"},
		{"bob", v1.JobSearch{}, "2 102"},
		{"bob", v1.JobSearch{User: "alice"}, ""},
		{"bob", v1.JobSearch{Text: "101"}, ""},
		{"bob", v1.JobSearch{Node: "n1"}, ""},
	} {
		list := c.search(t, tt.user, tt.search)
		counts := list.Counts
		counted := counts.Running + counts.Pending + counts.Completed + counts.Failed + counts.Cancelled
		if got := listedIDs(list); got != tt.want || counted != len(list.Jobs) {
			t.Errorf("%s, %+v: got jobs %q and counts %+v, want %q", tt.user, tt.search, got, counts, tt.want)
		}
	}
}

func TestJobSearch_Errors(t *testing.T) {
	c := newSearchFixture(t, historyWindow)
	for _, search := range []v1.JobSearch{{State: "x"}, {Sort: "-"}, {Limit: -1}, {Limit: maxJobPageSize + 1}, {Cursor: "eA"}} {
		_, err := c.searcher.list(t.Context(), c, searchRequest("alice"), &search)
		if rejection, ok := errors.AsType[*api.Error](err); !ok || rejection.Kind != api.ErrInvalid {
			t.Errorf("%+v: got error %v, want ErrInvalid", search, err)
		}
	}
	c.ledger.err = errors.New("damaged")
	if list, err := c.searcher.list(t.Context(), c, searchRequest("alice"), &v1.JobSearch{}); !errors.Is(err, c.ledger.err) {
		t.Errorf("the plain list without a history: got %+v, %v", list, err)
	}
	if list := c.search(t, "alice", v1.JobSearch{}); listedIDs(list) != "1 2 3 4" || list.HistoryError != "damaged" {
		t.Errorf("without a history: got jobs %q and error %q", listedIDs(list), list.HistoryError)
	}
}

func TestSubmitChoices(t *testing.T) {
	c := newSearchCore(t, historyWindow)
	c.EnforceAccounts(t)
	for user, want := range map[string]string{"alice": "[phys] [debug one]", "bob": "[bio] [debug one bio staff]"} {
		choices, err := listSubmitChoices(t.Context(), c, searchRequest(user), nil)
		if err != nil {
			t.Fatal(err)
		}
		var partitions []string
		for _, p := range choices.Partitions {
			partitions = append(partitions, p.Name)
		}
		if got := fmt.Sprint(choices.Accounts, partitions); got != want {
			t.Errorf("%s: got %s, want %s", user, got, want)
		}
	}
}

func TestDescribeReason(t *testing.T) {
	for reason, want := range map[job.Reason]string{
		job.ReasonAssocGrpGRES:       "Blocked by a GPU or GRES limit of the account",
		job.ReasonQOSMaxCpuPerNode:   "Blocked by a CPU limit of the QOS",
		job.ReasonMaxJobsPerAccount:  "Blocked by a job limit of the QOS",
		job.ReasonNvidiaImexChannels: "NvidiaImexChannels",
	} {
		if got := describeReason(reason); got != want {
			t.Errorf("%s: got %q, want %q", reason, got, want)
		}
	}
}

func BenchmarkJobSearch_100000Jobs(b *testing.B) {
	c := newSearchCore(b, historyWindow)
	cluster := *c.Snapshot().Cluster()
	cluster.Timers.MinJobAge = 300
	c.MustApply(b, &state.Configure{Cluster: cluster})
	for i := range 100_000 {
		if _, err := c.Submit(b, uint32(1000+i%2), func(j *api.SubmitJob) { j.Request.Name = fmt.Sprint("job-", i%1000) }); err != nil {
			b.Fatal(err)
		}
	}
	for i := range 2 * historyWindow {
		c.ledger.record(job.ID(1_000_000+i), "alice", "done", job.Completed)
	}
	searches := map[string]v1.JobSearch{"default": {}, "text": {Text: "job-99"}, "newest": {Sort: "-id"}, "reason": {Reason: "Resources"}}
	for name, search := range searches {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				clear(c.searcher.selections.entries)
				c.search(b, "alice", search)
			}
		})
	}
	b.Run("shared", func(b *testing.B) {
		for b.Loop() {
			c.search(b, "alice", v1.JobSearch{})
		}
	})
}

func TestSearch_VisitsOnlyTheJobsOfItsUserOrNode(t *testing.T) {
	c := newSearchFixture(t, 100)
	for _, search := range []v1.JobSearch{{User: "bob"}, {Mine: true}, {Node: "n1"}} {
		before := c.Snapshot().ScannedRecords()
		c.search(t, "alice", search)
		if scanned := c.Snapshot().ScannedRecords() - before; scanned >= uint64(c.Snapshot().JobCount()) {
			t.Errorf("%+v: scanned %d records", search, scanned)
		}
	}
}
