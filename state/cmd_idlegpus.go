package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"muster/event"
	"muster/internal/english"
	"muster/job"
)

const (
	// MaxIdleFindings bounds ReportIdleGPUs.Findings.
	MaxIdleFindings = 1000
	// idleMailInterval is the least time between two mails to one user, so that a sweep of separate jobs causes no flood.
	idleMailInterval = 6 * time.Hour
	// maxIdleJobsInMail bounds the jobs that a mail names.
	maxIdleJobsInMail = 20
)

// ReportIdleGPUs records that jobs have left GPUs idle for [policy] idle_gpu_notice, or no longer do. It emits events
// and tells the owners, and never acts against a job. Findings that are no news are skipped.
type ReportIdleGPUs struct {
	Findings []IdleFinding `wire:"1,since=2"`
}

// IdleFinding names the GPUs of a run that have been idle for long.
type IdleFinding struct {
	Run  Run          `wire:"1,since=2"`
	Idle job.IdleGPUs `wire:"2,since=2"`
}

// Kind implements Command.
func (*ReportIdleGPUs) Kind() Kind { return KindReportIdleGPUs }

func (c *ReportIdleGPUs) apply(m *Machine) Result {
	if len(c.Findings) > MaxIdleFindings {
		return Result{Code: Invalid, Text: fmt.Sprintf("a report may cover the idle GPUs of at most %d jobs", MaxIdleFindings)}
	}
	unmailed := map[string][]IdleFinding{}
	for _, f := range c.Findings {
		j := m.work.Job(f.Run.Job)
		if j == nil || !j.IsExpectedToUseGPUs() || RunOf(j) != f.Run {
			continue
		}
		if m.work.isIdleMailDue(j, f.Idle, m.work.now) {
			unmailed[j.User()] = append(unmailed[j.User()], f)
		}
		if stage := nextIdleStage(j, f.Idle); stage != j.Attempt.Idle {
			m.enterIdleStage(m.edit(j.ID), stage, f.Idle)
		}
	}
	if len(unmailed) > 0 {
		m.mailIdleNotices(unmailed)
	}
	return Result{}
}

// IsIdleNews reports whether a finding about j would cause an event or a mail.
func (s *Snapshot) IsIdleNews(j *job.Job, idle job.IdleGPUs, now job.Time) bool {
	return nextIdleStage(j, idle) != j.Attempt.Idle || s.isIdleMailDue(j, idle, now)
}

func nextIdleStage(j *job.Job, idle job.IdleGPUs) job.IdleStage {
	switch {
	case idle.Count == 0:
		return min(j.Attempt.Idle, job.NoLongerIdle)
	case uint64(idle.Count) < j.Listed().GPUs():
		return job.PartlyIdle
	}
	return job.WhollyIdle
}

// enterIdleStage emits the event for a new stage and, the first time in an attempt, writes to the job's output.
func (m *Machine) enterIdleStage(r *jobRow, stage job.IdleStage, idle job.IdleGPUs) {
	if r.Attempt.Idle == job.NeverIdle {
		r.Notice = r.Notice.Next(describeIdleJob(&r.Job, idle) + " If that is not intended, end the job or request fewer GPUs.")
		r.Notice.IsAdvice = true
	}
	r.Attempt.Idle = stage
	m.put(r)
	if stage == job.NoLongerIdle {
		m.emit(&event.Event{Type: event.JobGPUsUsed, Job: describeJob(&r.Job, event.JobGPUsUsed)})
		return
	}
	described := describeJob(&r.Job, event.JobGPUsIdle)
	described.GPUs = r.Listed().GPUs()
	described.Idle = &idle
	m.emit(&event.Event{Type: event.JobGPUsIdle, Job: described})
}

func describeIdleJob(j *job.Job, idle job.IdleGPUs) string {
	id := j.ID.String()
	if j.Array.JobID != 0 {
		id = fmt.Sprintf("%d_%d", j.Array.JobID, j.Array.Task)
	}
	return fmt.Sprintf("Job %s %s.", id, idle.Describe(j.Listed().GPUs()))
}

// isIdleMailDue reports whether the owner of j has yet to be mailed about its submission, and may get a mail now.
func (s *Snapshot) isIdleMailDue(j *job.Job, idle job.IdleGPUs, now job.Time) bool {
	if idle.Count == 0 || s.idleNotices == nil {
		return idle.Count > 0
	}
	at, found := s.idleNotices.find(j.User())
	if !found {
		return true
	}
	told := &s.idleNotices.Users[at]
	_, isCovered := slices.BinarySearch(told.Submissions, SubmissionOf(j))
	return !isCovered && now.Sub(told.At) >= idleMailInterval
}

// mailIdleNotices sends each user one mail about the findings, and remembers that.
func (m *Machine) mailIdleNotices(byUser map[string][]IdleFinding) {
	next := m.work.relevantIdleNotices()
	for _, user := range slices.Sorted(maps.Keys(byUser)) {
		at, found := next.find(user)
		if !found {
			next.Users = slices.Insert(next.Users, at, idleNotice{User: user})
		}
		told := &next.Users[at]
		told.At = m.work.now
		for _, f := range byUser[user] {
			told.Submissions = append(told.Submissions, SubmissionOf(m.work.Job(f.Run.Job)))
		}
		slices.Sort(told.Submissions)
		told.Submissions = slices.Compact(told.Submissions)
		owner := m.work.Job(byUser[user][0].Run.Job).Owner
		m.queueNotice(user, m.work.Destination(owner.UID, user), m.work.idleMail(byUser[user]))
	}
	m.putIdleNotices(next)
}

// relevantIdleNotices returns a deep copy of the notices, without what can no longer hold back a mail.
func (s *Snapshot) relevantIdleNotices() *idleNotices {
	isPurged := func(id job.ID) bool {
		for range s.ArrayJobs(id) {
			return false
		}
		return s.Job(id) == nil
	}
	next := &idleNotices{}
	if s.idleNotices == nil {
		return next
	}
	for _, told := range s.idleNotices.Users {
		told.Submissions = slices.DeleteFunc(slices.Clone(told.Submissions), isPurged)
		if len(told.Submissions) == 0 {
			told.Submissions = nil // as after decoding
		}
		if told.Submissions != nil || s.now.Sub(told.At) < idleMailInterval {
			next.Users = append(next.Users, told)
		}
	}
	return next
}

func (s *Snapshot) idleMail(findings []IdleFinding) *job.MailNotice {
	var text strings.Builder
	fmt.Fprintf(&text, "On cluster %s, you hold GPUs that nobody else can use meanwhile.\n\n", s.cluster.Name)
	for _, f := range findings[:min(len(findings), maxIdleJobsInMail)] {
		j := s.Job(f.Run.Job)
		fmt.Fprintf(&text, "%s Its name is %s.\n", describeIdleJob(j, f.Idle), english.Printable(english.Truncate(j.Request.Name, 100)))
	}
	if more := len(findings) - maxIdleJobsInMail; more > 0 {
		fmt.Fprintf(&text, "The same goes for %s.\n", english.Count(more, "other job"))
	}
	text.WriteString("\nMuster does not end a job for this. muster top --idle lists such jobs, muster why JOB explains one, and scancel JOB ends it.\n" +
		"You get no further message about these jobs, or about other tasks of their arrays.\n")
	return &job.MailNotice{
		Subject: fmt.Sprintf("%s: %d of your jobs %s idle GPUs", s.cluster.Name, len(findings), english.Choose(len(findings), "has", "have")),
		Text:    text.String(),
	}
}
