package query

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"muster/accounting"
	"muster/accounting/ledger"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/job"
	"muster/state"
)

// diskLedger serves records from a ledger's files.
type diskLedger struct {
	service.Ledger
	file         *ledger.Ledger
	ignoresHints bool
	decoded      int
}

func newDiskLedger(t *testing.T, jobs []*job.Job) *diskLedger {
	file, err := ledger.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	var records []ledger.NumberedRecord
	for i, j := range jobs {
		records = append(records, ledger.NumberedRecord{Number: uint64(i + 1), Job: j})
	}
	if err := file.Append(uint64(len(jobs)), records); err != nil {
		t.Fatal(err)
	}
	return &diskLedger{file: file}
}

// Scan implements service.Ledger.
func (l *diskLedger) Scan(ctx context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	if l.ignoresHints {
		scan.Hints = accounting.Hints{}
	}
	match := scan.Match
	scan.Match = func(j *job.Job) bool {
		l.decoded++
		return match(j)
	}
	return l.file.Scan(ctx, scan, l.file.Last(), f)
}

// JobsBackward implements service.Ledger.
func (l *diskLedger) JobsBackward(ctx context.Context, scan service.HistoryScan, f func(uint64, *job.Job)) (service.HistoryPosition, error) {
	onDisk := ledger.BackwardScan{From: scan.From, User: scan.User, After: ledger.Position(scan.After), Limit: scan.Limit, Hints: scan.Hints}
	next, err := l.file.JobsBackward(ctx, onDisk, func(number uint64, j *job.Job) {
		l.decoded++
		f(number, j)
	})
	return service.HistoryPosition(next), err
}

func TestSacct_HintsChangeNoAnswer(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	word := func() string { return []string{"", "a", "b", "*a"}[random.IntN(4)] }
	ends := []job.State{job.Completed, job.Failed, job.Cancelled, job.NodeFail, job.Preempted, job.Timeout}
	const records, step = 600, 4 * 3600_000
	var jobs []*job.Job
	for i := range records {
		at := job.Time(1+i) * step
		j := &job.Job{
			ID: job.ID(1 + random.IntN(400)), SLUID: uint64(i + 1), State: ends[random.IntN(len(ends))], Account: word(), QOS: word(),
			Flags:   []job.Flag{0, 0, 0, job.Requeued, job.Resizing}[random.IntN(5)],
			Owner:   &job.Owner{UID: uint32(random.IntN(2)), Group: word()},
			Request: &job.Request{Name: word(), Partitions: []string{word(), word()}, Reservation: word(), WCKey: word()},
			Times:   job.Times{Submit: at, Eligible: at, End: at + step},
		}
		if random.IntN(5) > 0 {
			j.Times.Start = at + step/2
			j.Alloc = &job.Allocation{Partition: word(), Reservation: word(), CPUs: uint32(random.IntN(4))}
			for range random.IntN(3) {
				j.Alloc.Nodes = append(j.Alloc.Nodes, job.Share{Name: word()})
			}
		}
		if random.IntN(10) > 0 {
			j.Seal()
		}
		jobs = append(jobs, j)
	}
	disk, core := newDiskLedger(t, jobs), newCore(t)
	answer := func(q *api.AcctQuery, ignoresHints bool) (sluids []uint64) {
		disk.ignoresHints = ignoresHints
		a := &sacctQuery{ledger: disk, snap: core.Snapshot(), now: 2 * records * step, q: q, filter: readmodel.NewFilter(&q.Filter, service.Visibility{}),
			groups: setof.List(q.Groups), wckeys: setof.List(q.WCKeys)}
		err := a.each(t.Context(), func(j *job.Job) bool {
			sluids = append(sluids, j.SLUID)
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
		return sluids
	}
	const queries = 400
	answered := 0
	for range queries {
		q := &api.AcctQuery{From: job.Time(random.IntN(records/2)) * step, Duplicates: random.IntN(2) == 0}
		f := &q.Filter
		lists := []*[]string{&f.Names, &f.Accounts, &f.QOS, &f.Partitions, &f.Reservations, &f.Nodes, &q.Groups, &q.WCKeys}
		for range random.IntN(4) {
			list := lists[random.IntN(len(lists))]
			*list = append(*list, word())
		}
		switch random.IntN(8) {
		case 0, 1:
			q.ByState = true
			f.States = 1<<random.IntN(int(job.Preempted)+1) | 1<<job.Timeout
		case 2:
			q.ByState = true
			f.Flags = []job.Flag{job.Requeued, job.Resizing}[random.IntN(2)]
		case 3:
			q.MinNodes, q.MaxNodes = uint32(random.IntN(3)), uint32(random.IntN(3))
		case 4:
			q.MinCPUs, q.MaxCPUs = uint32(random.IntN(4)), uint32(random.IntN(4))
		case 5:
			f.Users, f.NotUser = []string{"1"}, random.IntN(2) == 0
		}
		got, want := answer(q, false), answer(q, true)
		if !slices.Equal(got, want) {
			t.Fatalf("%+v: got records %v, want %v", q, got, want)
		}
		answered += min(len(want), 1)
	}
	if answered < queries/2 {
		t.Errorf("only %d of %d queries matched a record", answered, queries)
	}

	none := []string{"none"}
	for _, q := range []api.AcctQuery{
		{Filter: api.JobQuery{Names: none}}, {Filter: api.JobQuery{Accounts: none}}, {Filter: api.JobQuery{QOS: none}},
		{Filter: api.JobQuery{Partitions: none}}, {Filter: api.JobQuery{Reservations: none}}, {Filter: api.JobQuery{Nodes: none}},
		{Groups: none}, {WCKeys: none}, {MinCPUs: 9}, {MinNodes: 9}, {ByState: true, Filter: api.JobQuery{States: 1 << job.BootFail}},
	} {
		disk.decoded = 0
		if got := answer(&q, false); len(got) > 0 || disk.decoded > records/5 { // some records are not sealed
			t.Errorf("%+v: found %d records and decoded %d", q, len(got), disk.decoded)
		}
	}
}

// coreWithLedger replaces the ledger of a core.
type coreWithLedger struct {
	service.Core
	ledger service.Ledger
}

// Ledger implements service.Core.
func (c coreWithLedger) Ledger() service.Ledger { return c.ledger }

func TestFindJobs_DecodesFewRecords(t *testing.T) {
	const count = 10 * latestJobRecords
	var jobs []*job.Job
	for id := range job.ID(count) {
		j := endedJob(id + 1)
		j.Request.Name = fmt.Sprint("job", j.ID)
		j.Times = job.Times{Submit: job.Time(j.ID) * 1000, End: job.Time(j.ID)*1000 + 500}
		if j.ID < count && j.ID >= count-latestJobRecords { // the latest job is not among the last to end
			j.Times.End += count * 1000
		}
		jobs = append(jobs, j)
	}
	disk := newDiskLedger(t, jobs)
	for name, want := range map[string]job.ID{"": count, "job7": 7} {
		disk.decoded = 0
		found, err := findJobs(t.Context(), coreWithLedger{newCore(t), disk}, &service.Request{}, &api.FindJobsRequest{Name: name})
		if err != nil || len(found.Jobs) != 1 || found.Jobs[0].ID != want || disk.decoded > 2*latestJobRecords {
			t.Errorf("name %q: got %+v and error %v after decoding %d records, want job %d", name, found, err, disk.decoded, want)
		}
	}
}
