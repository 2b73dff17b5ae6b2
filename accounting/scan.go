package accounting

import (
	"cmp"
	"slices"

	"muster/job"
)

// Lookup selects job records by ID.
type Lookup struct {
	IDs []job.ID // of jobs or arrays
	// The other fields bound the cost of a job with many records, such as a cron entry. Further records may be yielded.
	From, To job.Time // job.Period.Submit is in [From, To]; a To of 0 is open
	Latest   int      // if positive, so many records of each job suffice
}

// RecentRecords is the Lookup.Latest for describing one job.
const RecentRecords = 1000

// Scan selects job records by time. They are yielded in the order of sacct: by the second of job.Period.Submit, array,
// task, job ID and age.
type Scan struct {
	// From and To select the periods that were pending or running in [From, To). A To of 0 is open.
	From, To job.Time
	// Users (names or UIDs) and IDs (of jobs or arrays) only allow skipping the records that have none of them.
	Users []string
	IDs   map[job.ID]bool
	Hints Hints
	// Match, unless it is nil, is a further condition. It may be called more than once for a record.
	Match func(*job.Job) bool
	// LatestOnly omits a record if a later one of its job is selected; see MayOmit.
	LatestOnly bool
}

// Selects reports whether a record is in the scan's range and matches.
func (s *Scan) Selects(j *job.Job) bool {
	if s.Match != nil && !s.Match(j) {
		return false
	}
	p := j.Period(0)
	return (p.End == 0 || p.End >= s.From) && (s.To == 0 || p.Earliest() < s.To)
}

// MayOmit reports whether a later record hides this one. As in Slurm, all sizes of a job are shown.
func (s *Scan) MayOmit(j *job.Job) bool {
	return s.LatestOnly && j.Period(0).Status != job.StatusResized
}

// Merge passes f the selected records of newer, in order among those that older yields, until f returns false. older is
// the same scan over earlier records, or nil. Merge modifies newer.
func (s *Scan) Merge(newer []*job.Job, older func(yield func(*job.Job) bool) error, f func(*job.Job) bool) error {
	type identity struct {
		id       job.ID
		task     uint32
		imported bool
	}
	newer = slices.DeleteFunc(newer, func(j *job.Job) bool { return !s.Selects(j) })
	slices.SortStableFunc(newer, compareRecords)
	latest := map[identity]*job.Job{}
	lastAttempt := map[job.ID]uint32{} // a requeued meta record passes its ID on to its last task
	for _, j := range newer {
		latest[identity{j.ID, j.Array.Task, j.Imported}] = j
		if j.Array.JobID != 0 && j.Attempt.Number > lastAttempt[j.ID] && !j.Imported {
			lastAttempt[j.ID] = j.Attempt.Number
		}
	}
	more := true
	emit := func(j *job.Job) {
		last := latest[identity{j.ID, j.Array.Task, j.Imported}]
		isSuperseded := last != nil && last != j || j.IsArrayMeta() && !j.Imported && j.Attempt.Number < lastAttempt[j.ID]
		if more && (!isSuperseded || !s.MayOmit(j)) {
			more = f(j)
		}
	}
	if older != nil {
		err := older(func(j *job.Job) bool {
			for ; len(newer) > 0 && compareRecords(newer[0], j) < 0; newer = newer[1:] {
				emit(newer[0])
			}
			emit(j)
			return more
		})
		if err != nil {
			return err
		}
	}
	for _, j := range newer {
		emit(j)
	}
	return nil
}

func compareRecords(a, b *job.Job) int {
	return cmp.Or(
		cmp.Compare(a.Times.PeriodSubmit().Unix(), b.Times.PeriodSubmit().Unix()),
		cmp.Compare(a.Array.JobID, b.Array.JobID), cmp.Compare(a.Array.Task, b.Array.Task), cmp.Compare(a.ID, b.ID),
		cmp.Compare(a.Attempt.Number, b.Attempt.Number), cmp.Compare(a.RecordSLUID(), b.RecordSLUID()))
}
