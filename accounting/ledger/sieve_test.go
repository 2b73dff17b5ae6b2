package ledger

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
)

// variedLedger returns a ledger of several months whose jobs differ in all that hints can ask for.
func variedLedger(t *testing.T) (*Ledger, []*job.Job) {
	random := rand.New(rand.NewPCG(3, 4))
	word := func() string { return []string{"", "a", "b", "Äb", strings.Repeat("c", 200)}[random.IntN(5)] }
	var jobs []*job.Job
	var list []NumberedRecord
	for i := range 1500 {
		at := december + job.Time(i)*2*3600_000
		j := &job.Job{
			ID: job.ID(i + 1), SLUID: uint64(i + 1), State: []job.State{job.Completed, job.Failed, job.NodeFail}[random.IntN(3)], Account: word(), QOS: word(),
			Owner:   &job.Owner{UID: uint32(random.IntN(2)), User: "ann", Group: word()},
			Request: &job.Request{Name: word(), Partitions: []string{word(), word()}, Reservation: word(), WCKey: []string{"", "a", "*a", "b"}[random.IntN(4)]},
			Times:   job.Times{Submit: at - job.Time(random.Int64N(1<<random.IntN(32))), Start: at, End: at + 1000},
			Alloc:   &job.Allocation{Partition: word(), Reservation: word(), CPUs: uint32(random.IntN(300))},
		}
		for range random.IntN(4) {
			j.Alloc.Nodes = append(j.Alloc.Nodes, job.Share{Node: 1, Name: []string{"n1", "n10", "n2"}[random.IntN(3)]})
		}
		switch random.IntN(12) {
		case 0:
			j.Deps = []job.Dependency{{}}
		case 1:
			j.After = []job.ID{1}
		case 2:
			j.Request.Invocation = &job.Invocation{RerunOf: 1}
		case 3:
			j.Attempt.Number = 1
			j.Flags = job.Requeued
		case 4:
			j.Alloc = nil
			j.Owner.User = "Bob"
		case 5, 6, 7:
			j.Array.JobID = job.ID(1 + i/50)
			j.Request.Invocation = &job.Invocation{Exported: 1}
		case 8:
			list = append(list, NumberedRecord{uint64(len(list) + 1), accounting.Record{Audit: &accounting.Audit{At: at}}})
		}
		j.Seal()
		jobs = append(jobs, j)
		list = append(list, NumberedRecord{uint64(len(list) + 1), accounting.Record{Job: j}})
	}
	l := openLedger(t, t.TempDir())
	if err := l.Append(uint64(len(list)), list); err != nil {
		t.Fatal(err)
	}
	return l, jobs
}

// decodedBy returns the sorted IDs of the jobs that a scan decodes.
func decodedBy(t *testing.T, l *Ledger, scan accounting.Scan) (ids []job.ID) {
	t.Helper()
	err := l.Scan(t.Context(), scan, l.Last(), func(j *job.Job) bool {
		ids = append(ids, j.ID)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(ids)
	return ids
}

func TestHints_OnlyMatchingRecordsAreDecoded(t *testing.T) {
	l, jobs := variedLedger(t)
	a, long := []string{"a"}, strings.Repeat("c", 200)
	isRerun := func(j *job.Job) bool { return j.Request.Invocation != nil && j.Request.Invocation.RerunOf != 0 }
	for _, c := range []struct {
		hints accounting.Hints
		wants func(*job.Job) bool
	}{
		{accounting.Hints{Names: []string{"", long}}, func(j *job.Job) bool { return j.Request.Name == "" || j.Request.Name == long }},
		{accounting.Hints{Accounts: a, QOS: []string{"b"}}, func(j *job.Job) bool { return j.Account == "a" && j.QOS == "b" }},
		{accounting.Hints{Groups: a}, func(j *job.Job) bool { return j.Owner.Group == "a" }},
		{accounting.Hints{Nodes: []string{"n1"}}, func(j *job.Job) bool {
			return j.Alloc != nil && slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.Name == "n1" })
		}},
		{accounting.Hints{Partitions: a}, func(j *job.Job) bool {
			return slices.Contains(j.Request.Partitions, "a") || j.Alloc != nil && j.Alloc.Partition == "a"
		}},
		{accounting.Hints{Reservations: a}, func(j *job.Job) bool {
			return j.Request.Reservation == "a" || j.Alloc != nil && j.Alloc.Reservation == "a"
		}},
		{accounting.Hints{WCKeys: a}, func(j *job.Job) bool { return strings.HasSuffix(j.Request.WCKey, "a") }},
		{accounting.Hints{States: []job.State{job.NodeFail}}, func(j *job.Job) bool { return j.State == job.NodeFail }},
		{accounting.Hints{Statuses: []job.Status{job.StatusRequeued}}, func(j *job.Job) bool { return j.Period(0).Status == job.StatusRequeued }},
		{accounting.Hints{MinNodes: 1, MaxNodes: 2}, func(j *job.Job) bool { return j.Period(0).NodeCount == 1 || j.Period(0).NodeCount == 2 }},
		{accounting.Hints{MinCPUs: 200}, func(j *job.Job) bool { return j.Period(0).Allocated.CPUs >= 200 }},
		{accounting.Hints{Text: "ä"}, func(j *job.Job) bool { return j.Request.Name == "Äb" }},
		{accounting.Hints{Text: "bo"}, func(j *job.Job) bool { return j.Owner.User == "Bob" }},
		{accounting.Hints{HasLinks: true}, func(j *job.Job) bool { return len(j.Deps)+len(j.After) > 0 || isRerun(j) }},
		{accounting.Hints{Text: "none", KeepsRepeats: true}, func(j *job.Job) bool { return j.Attempt.Number > 0 || isRerun(j) }},
	} {
		var want, backward []job.ID
		for _, j := range jobs {
			if c.wants(j) {
				want = append(want, j.ID)
			}
		}
		for _, users := range [][]string{nil, {"0", "1"}} { // with users, records are not sieved by the block
			if got := decodedBy(t, l, accounting.Scan{Users: users, Hints: c.hints}); len(want) == 0 || !slices.Equal(got, want) {
				t.Errorf("%+v, users %v: decoded %d records, want %d", c.hints, users, len(got), len(want))
			}
		}

		// Hints must not move the ends of windows, which are in cursors.
		for scan := (BackwardScan{Limit: 300, MoreTasks: 40}); ; {
			hinted := scan
			hinted.Hints = &c.hints
			next, hintedErr := l.JobsBackward(t.Context(), hinted, func(_ uint64, j *job.Job) { backward = append(backward, j.ID) })
			var err error
			scan.After, err = l.JobsBackward(t.Context(), scan, func(uint64, *job.Job) {})
			if err := errors.Join(err, hintedErr); err != nil || next != scan.After {
				t.Fatalf("%+v: a window ends at %v with error %v, want %v", c.hints, next, err, scan.After)
			}
			if next.Number == 0 {
				break
			}
		}
		slices.Sort(backward)
		if !slices.Equal(backward, want) {
			t.Errorf("%+v, backward: decoded %d records, want %d", c.hints, len(backward), len(want))
		}
	}
}

func TestHints_FindCorrectedJobs(t *testing.T) {
	l, jobs := variedLedger(t)
	j := jobs[slices.IndexFunc(jobs, func(j *job.Job) bool { return j.Alloc != nil })]
	fields := accounting.CorrectedFields{WCKey: new("new"), TRES: accounting.TRESList{{Name: "cpu", Count: 999}}}
	correction := &accounting.Correction{At: jobs[len(jobs)-1].Times.End, Attempts: []accounting.Attempt{accounting.AttemptOf(j)}, CorrectedFields: fields}
	if err := l.Append(l.Last()+1, []NumberedRecord{{l.Last() + 1, accounting.Record{Correction: correction}}}); err != nil {
		t.Fatal(err)
	}
	for _, where := range []string{"in memory", "on disk"} {
		for _, hints := range []accounting.Hints{{WCKeys: []string{"new"}}, {MinCPUs: 999}} {
			if got := decodedBy(t, l, accounting.Scan{Hints: hints}); !slices.Equal(got, []job.ID{j.ID}) {
				t.Errorf("correction %s, %+v: got jobs %v, want %d", where, hints, got, j.ID)
			}
		}
		if _, err := l.RollUp(t.Context(), time.UTC); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSieve_ReadsTruncatedRecordsWithoutAllocating(t *testing.T) {
	j := &job.Job{ID: 1000, Owner: &job.Owner{User: "ann"}, Request: &job.Request{Name: strings.Repeat("x", 300)}, Account: "a"}
	record := wire.Encode(nil, &accounting.Record{Job: j})
	s := &sieve{conditions: conditionsOf(&accounting.Hints{Accounts: []string{"a"}, Text: "x"}), keepsRepeats: true}
	allocations := testing.AllocsPerRun(1, func() {
		for size := range len(record) {
			s.skips(record[:size:size])
		}
	})
	if allocations != 0 || s.skips(record) {
		t.Errorf("got %v allocations, and the whole record is skipped: %t", allocations, s.skips(record))
	}
}
