package state

import (
	"cmp"
	"iter"
	"slices"

	"muster/internal/english"
	"muster/internal/paged"
	"muster/job"
)

// Destination is where a user reads Muster's messages (muster notify). It is immutable once it is stored.
type Destination struct {
	UID    uint32     `wire:"1,since=2"`
	User   string     `wire:"2,since=2"`
	Origin job.Origin `wire:"3,since=2"` // the destination ends with these credentials
	Medium job.Medium `wire:"4,since=2"`
	// Address is a webhook's URL, which is a secret, or a mail address. "" stands for the user's default mail address.
	Address string `wire:"5,since=2"`
	// LongSeconds is the time from a job's submission to its end from which a success is worth a message.
	LongSeconds uint32 `wire:"6,since=2"`

	// The state machine sets the remaining fields.

	SetAt    job.Time `wire:"7,since=2"`
	SentAt   job.Time `wire:"8,since=2"`  // of the latest delivery
	FailedAt job.Time `wire:"9,since=2"`  // of the latest try that has failed
	Failure  string   `wire:"10,since=2"` // its error, without the address
	// RestedAt is when the user can get a full burst of digests again; see NextDigest.
	RestedAt job.Time `wire:"11,since=2"`
	// Warned holds the sorted IDs of the unfinished submissions whose failed task the user has been told about.
	Warned []job.ID `wire:"12,since=2"`
}

type destinationRow struct {
	Destination
	hash Hash
}

// maxEndings bounds the endings, in case the leader does not consume them. Further ones count as dropped mails.
const maxEndings = 100_000

// Destinations yields all destinations by ascending UID, including those that have been revoked.
func (s *Snapshot) Destinations() iter.Seq[*Destination] {
	return func(yield func(*Destination) bool) {
		for _, row := range s.destinations {
			if !yield(&row.Destination) {
				return
			}
		}
	}
}

func (s *Snapshot) findDestination(uid uint32) (at int, found bool) {
	return slices.BinarySearchFunc(s.destinations, uid, func(d *destinationRow, uid uint32) int { return cmp.Compare(d.UID, uid) })
}

// StoredDestination returns the destination of a user, or nil. The name must match too, because the next new user often
// gets the UID of a deleted account.
func (s *Snapshot) StoredDestination(uid uint32, user string) *Destination {
	at, found := s.findDestination(uid)
	if !found {
		return nil
	}
	d := &s.destinations[at].Destination
	if d.User != user && !s.trust.WasRenamed(d.User, user) && !s.trust.WasRenamed(user, d.User) {
		return nil
	}
	return d
}

// Destination is like StoredDestination, but returns nil for one that has been revoked, or whose user is disabled.
func (s *Snapshot) Destination(uid uint32, user string) *Destination {
	d := s.StoredDestination(uid, user)
	if d == nil || s.trust.IsDisabled(user) || s.trust.CheckOrigin(d.Origin) != nil {
		return nil
	}
	return d
}

// destinationByName is like Destination for the records of accounting, which have no UID.
func (s *Snapshot) destinationByName(user string) *Destination {
	for d := range s.Destinations() {
		if d.User == user {
			return s.Destination(d.UID, user)
		}
	}
	for d := range s.Destinations() {
		if len(s.trust.Renames) > 0 && s.trust.WasRenamed(d.User, user) {
			return s.Destination(d.UID, user)
		}
	}
	return nil
}

// putDestination stores d in place of any other for its UID.
func (t *tables) putDestination(d Destination) {
	row := &destinationRow{Destination: d, hash: t.hasher.hashRecord(tableDestinations, uint64(d.UID), &d)}
	from, to := rowRange(t.work.findDestination(d.UID))
	t.work.destinations = replaceRows(t, t.work.destinations, from, to, row)
}

func (t *tables) deleteDestination(uid uint32) {
	from, to := rowRange(t.work.findDestination(uid))
	t.work.destinations = replaceRows(t, t.work.destinations, from, to)
}

// SubmissionOf returns the ID that all tasks of an array, or all components of a heterogeneous job, have in common.
func SubmissionOf(j *job.Job) job.ID { return cmp.Or(j.Array.JobID, j.Het.Leader, j.ID) }

// IsUnfinished reports whether a part of the given submission has yet to end.
func (s *Snapshot) IsUnfinished(id job.ID) bool {
	if counts := s.ArrayCounts(id); counts.total() > 0 {
		return !counts.isFinished()
	}
	return slices.ContainsFunc(s.submissionRecords(id), func(j *job.Job) bool { return !j.IsTerminal() })
}

func (s *Snapshot) submissionRecords(id job.ID) []*job.Job {
	records := slices.Collect(s.ArrayJobs(id))
	j := s.Job(id)
	if len(records) > 0 || j == nil {
		return records
	}
	records = append(records, j)
	for _, other := range j.Het.IDs {
		if c := s.Job(other); c != nil && other != id {
			records = append(records, c)
		}
	}
	return records
}

// HasLetOwnerDown reports whether j has ended without success, other than by its owner's wish or because a dependency failed.
func HasLetOwnerDown(j *job.Job) bool {
	res := &j.Attempt.Result
	return j.IsTerminal() && (j.State.IsFailure() || j.State == job.Cancelled && res.UserCancelled && res.CancelledBy != j.Owner.UID)
}

// Ending returns the ending with the given number, or nil. An ending records that a submission of a user with a destination
// has failed (job.MailFail) or completed (job.MailEnd). Its Seconds count from the submission. It stays until the leader has
// decided whether it is worth a message; see QueueDigest.
func (s *Snapshot) Ending(n uint64) *job.MailEvent {
	if row := s.endings.Get(n); row != nil {
		return &row.event
	}
	return nil
}

// NewEndings yields the endings that old lacks, oldest first. old may be nil.
func (s *Snapshot) NewEndings(old *Snapshot) iter.Seq2[uint64, *job.MailEvent] {
	if old == nil {
		old = &Snapshot{}
	}
	return func(yield func(uint64, *job.MailEvent) bool) {
		for n := range paged.Diff(&s.endings, &old.endings) {
			if e := s.Ending(n); e != nil && !yield(n, e) {
				return
			}
		}
	}
}

// recordEnding is called when r has become terminal. Replicas are left out, because their service replaces them.
func (t *tables) recordEnding(r *jobRow) {
	if len(t.work.destinations) == 0 || r.Imported || r.Request.IsReplica() || t.work.Destination(r.Owner.UID, r.Owner.User) == nil {
		return
	}
	id := SubmissionOf(&r.Job)
	if t.work.IsUnfinished(id) {
		return
	}
	records := t.work.submissionRecords(id)
	e := job.MailEvent{
		Event: job.MailEnd, Job: id, Array: r.Array.JobID, Task: job.NoTask, Summary: r.Array.JobID != 0, Attempt: r.Attempt.Number,
		Name: english.Truncate(r.Request.Name, 100), Owner: r.Owner.User, UID: r.Owner.UID, State: job.Completed,
		HasSeconds: true, Seconds: toSeconds(t.work.now - r.Times.Submit), QueuedAt: t.work.now,
	}
	if at := slices.IndexFunc(records, HasLetOwnerDown); at >= 0 {
		e.Event = job.MailFail
		e.State = records[at].State
	}
	// Whoever runs srun or salloc sees its end, unless that takes long. Nobody waits for one run of a crontab entry.
	isShort := e.Seconds < t.work.Destination(r.Owner.UID, r.Owner.User).LongSeconds
	isSuccess := !slices.ContainsFunc(records, func(j *job.Job) bool { return j.State != job.Completed })
	switch {
	case r.Request.Interactive && (isShort || e.Event == job.MailEnd):
		return
	case e.Event == job.MailEnd && (!isSuccess || r.Request.Cron.Spec != ""):
		return
	case t.work.endings.Len() >= maxEndings:
		t.work.counters.MailDropped++
		return
	}
	t.work.counters.Mail++
	n := t.work.counters.Mail
	row := &mailRow{event: e}
	row.hash = t.hasher.hashRecord(tableEndings, n, &row.event)
	t.work.hash.add(row.hash)
	paged.Set(&t.work.endings, t.epoch, n, row)
}

func (t *tables) deleteEnding(n uint64) {
	if row := t.work.endings.Get(n); row != nil {
		t.work.hash.sub(row.hash)
		paged.Set(&t.work.endings, t.epoch, n, nil)
	}
}
