package query

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
	"muster/sched/feed"
	"muster/sched/priority"
	"muster/state"
)

// priorityChunk is the number of priority records in one chunk of a response.
const priorityChunk = 1000

// priorities lists the priority factors of the selected eligible pending jobs that the caller may see, one
// record per job and partition.
func (t *registryLister) priorities() {
	ranker := service.NewRanker(t.snap)
	if ranker == nil {
		return
	}
	now := max(t.core.Now(), t.snap.Now())
	visibility := t.request.Visibility(t.snap, "jobs")
	hasPriority := func(j *job.Job) bool {
		eligible := j.Times.Eligible != 0 && j.Times.Eligible <= now
		return j.State == job.Pending && eligible && !j.Hold.IsHeld() && visibility.CanSeeJob(j)
	}
	var candidates iter.Seq[*job.Job]
	if len(t.query.Jobs) > 0 {
		candidates = namedForPriorities(t.snap, t.query.Jobs)
	} else {
		candidates = visibility.Candidates(t.snap, state.JobScope{Users: t.query.Users})
	}
	users := setof.List(t.query.Users)
	var jobs []*job.Job
	for j := range candidates {
		if hasPriority(j) && setof.EmptyOrContains(users, j.Owner.User) {
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, func(a, b *job.Job) int { return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.ID, b.ID)) })
	t.out.HasPriorities = len(jobs) > 0 || containsJob(visibility.Candidates(t.snap, state.JobScope{}), hasPriority)

	shortness := feed.NewShortness(t.snap)
	turns := feed.NewTurns(t.snap)
	for _, j := range jobs {
		for _, name := range j.Request.Partitions {
			record := priorityRecord(j, name, ranker.Breakdown(j, name, t.snap.UsageAt()), ranker.Weights)
			if factor, ok := shortness.Factor(j, name, now); ok {
				record.ShortnessFactor = priorityTerm(factor, t.snap.Cluster().Policy.ShortnessWeight())
			}
			record.Turn = turns.Of(j, name)
			t.out.Priorities = append(t.out.Priorities, record)
		}
	}
}

func containsJob(jobs iter.Seq[*job.Job], matches func(*job.Job) bool) bool {
	for j := range jobs {
		if matches(j) {
			return true
		}
	}
	return false
}

// namedForPriorities yields, in any order, the records that sprio lists under the given jobs, arrays, tasks and SLUIDs.
// Tasks that share a record cannot be named.
func namedForPriorities(snap *state.Snapshot, refs []api.JobRef) iter.Seq[*job.Job] {
	found := map[*job.Job]bool{}
	distinct := map[api.JobRef]bool{} // each may name a large array
	for _, ref := range refs {
		distinct[readmodel.CanonicalRef(ref)] = true
	}
	for ref := range distinct {
		var records []*job.Job
		switch {
		case ref.SLUID != 0:
			records = append(records, snap.JobBySLUID(ref.SLUID))
		case ref.HasTask:
			records = append(records, snap.ArrayTask(ref.ID, ref.Task))
		case !ref.HasHet:
			records = append(slices.Collect(snap.ArrayJobs(ref.ID)), snap.Job(ref.ID))
		}
		for _, j := range records {
			if j != nil && (ref.SLUID != 0 || isListedAs(j, ref)) {
				found[j] = true
			}
		}
	}
	return maps.Keys(found)
}

func isListedAs(j *job.Job, ref api.JobRef) bool {
	listed := priorityRef(j)
	return listed.ID == ref.ID && (listed.HasTask || !ref.HasTask)
}

// priorityRef returns the name under which sprio lists a job.
func priorityRef(j *job.Job) api.JobRef {
	if j.Array.JobID != 0 && j.Array.Task != job.NoTask {
		return api.JobRef{ID: j.Array.JobID, HasTask: true, Task: j.Array.Task, SLUID: j.SLUID}
	}
	return api.JobRef{ID: j.ID, SLUID: j.SLUID}
}

func priorityRecord(j *job.Job, partitionName string, rank priority.Rank, w *partition.Priority) api.PriorityRecord {
	f := rank.Factors
	record := api.PriorityRecord{
		Job: priorityRef(j), Partition: partitionName, User: j.Owner.User, Account: j.Account, QOS: j.QOS,
		Priority: rank.Priority, Site: j.Request.SitePriority, Nice: j.Request.Nice,
		AgeFactor: priorityTerm(f.Age, w.Age), AssocFactor: priorityTerm(f.Assoc, w.Assoc), FairShareFactor: priorityTerm(f.FairShare, w.FairShare),
		JobSizeFactor: priorityTerm(f.JobSize, w.JobSize), PartitionFactor: priorityTerm(f.Partition, w.Partition), QOSFactor: priorityTerm(f.QOS, w.QOS),
	}
	for _, p := range rank.TRES {
		record.TRESFactors = append(record.TRESFactors, api.TRESFactor{Name: p.Name, Points: (p.Thousandths() + 500) / 1000, Hundredths: p.Hundredths()})
	}
	return record
}

func priorityTerm(factor uint64, weight uint32) api.PriorityFactor {
	return api.PriorityFactor{Points: priority.Points(factor, weight), Normalized: api.NewRatio(float64(factor) / float64(priority.One))}
}
