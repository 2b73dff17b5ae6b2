package mail

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/ctld/leader/task"
	"muster/internal/english"
	"muster/job"
	"muster/state"
)

const (
	// gatherTime is how long news waits for more, so that jobs that end together share a message.
	gatherTime = 5 * time.Second
	// maxListed bounds the jobs of each kind that a digest names. It counts the others.
	maxListed = 10
)

// The kinds of news, most urgent first.
const (
	failed = iota
	runsOn // although a task has failed
	completed
	numKinds
)

// news is something that a user has yet to be told about a submission.
type news struct {
	ending                // its number is 0 for a job that runs on
	jobs, failures int    // in its pipeline
	explanation    string // of a job that runs on
}

// reader is a user with a destination.
type reader struct {
	pipelines *pipelines
	news      [numKinds][]news
	unlisted  [numKinds]int
}

// digester turns the endings of jobs into messages. What it remembers only saves messages: a new leader starts from the
// jobs and endings in the state, so it may send one more for a pipeline, but misses no failure.
type digester struct {
	previous *state.Snapshot
	readers  map[uint32]*reader
	spent    []uint64 // endings that are worth no message, and have yet to be deleted
}

func (g *digester) discard(number uint64) { g.spent = append(g.spent, number) }

// readerOf returns the reader who owns a job or an ending, or nil.
func (g *digester) readerOf(snap *state.Snapshot, uid uint32, user string) *reader {
	if r := g.readers[uid]; r != nil && snap.StoredDestination(uid, user) != nil {
		return r
	}
	return nil
}

// observe catches up with snap.
func (g *digester) observe(snap *state.Snapshot, now job.Time) {
	g.dropReaders(snap)
	if len(g.readers) > 0 {
		for id := range snap.DiffJobs(g.previous) {
			before, after := g.previous.Job(id), snap.Job(id)
			owner := cmp.Or(after, before).Owner
			if r := g.readerOf(snap, owner.UID, owner.User); r != nil {
				r.pipelines.update(snap, before, after)
			}
		}
	}
	g.addReaders(snap)
	for number, e := range snap.NewEndings(g.previous) {
		r := g.readerOf(snap, e.UID, e.Owner)
		switch {
		case r == nil:
			g.discard(number)
		case e.Event == job.MailEnd:
			r.pipelines.noteSuccess(snap, &ending{number, e})
		default:
			if p, isNews := r.pipelines.noteFailure(e.Job, e.QueuedAt); isNews {
				g.add(r, failed, news{ending: ending{number, e}, jobs: p.jobs})
			} else {
				g.discard(number)
			}
		}
	}
	for uid, r := range g.readers {
		for _, n := range r.pipelines.takeCompleted(now, snap.StoredDestination(uid, r.pipelines.owner.User).LongSeconds) {
			g.add(r, completed, n)
		}
	}
	g.previous = snap
}

// dropReaders forgets the users who no longer have a destination.
func (g *digester) dropReaders(snap *state.Snapshot) {
	isDropped := map[uint32]bool{}
	for uid, r := range g.readers {
		if snap.StoredDestination(uid, r.pipelines.owner.User) == nil {
			isDropped[uid] = true
			delete(g.readers, uid)
		}
	}
	if len(isDropped) == 0 {
		return
	}
	for number, e := range g.previous.NewEndings(nil) {
		if isDropped[e.UID] {
			g.discard(number)
		}
	}
}

// addReaders starts to follow the jobs of the users who have got a destination.
func (g *digester) addReaders(snap *state.Snapshot) {
	var isUntold map[job.ID]bool
	for d := range snap.Destinations() {
		if g.readers[d.UID] != nil {
			continue
		}
		if isUntold == nil {
			isUntold = map[job.ID]bool{}
			for _, e := range snap.NewEndings(g.previous) {
				isUntold[e.Job] = true
			}
		}
		ps := newPipelines(job.Owner{UID: d.UID, User: d.User}, g.discard)
		g.readers[d.UID] = &reader{pipelines: ps}
		failedAt := map[job.ID]job.Time{}
		for j := range snap.JobsByUser(d.UID) {
			if snap.StoredDestination(d.UID, j.Owner.User) == nil {
				continue
			}
			ps.update(snap, nil, j)
			if id := state.SubmissionOf(j); state.HasLetOwnerDown(j) && !isUntold[id] && !snap.IsUnfinished(id) {
				failedAt[id] = max(failedAt[id], j.Times.End)
			}
		}
		for id, at := range failedAt {
			ps.noteFailure(id, at)
		}
	}
}

func (g *digester) add(r *reader, kind int, n news) {
	if len(r.news[kind]) < maxListed {
		r.news[kind] = append(r.news[kind], n)
		return
	}
	r.unlisted[kind]++
	g.discard(n.number)
}

// noteDeadTask takes note of a job that runs on after a task has failed.
func (g *digester) noteDeadTask(snap *state.Snapshot, n news) {
	r := g.readerOf(snap, n.UID, n.Owner)
	if r == nil || len(r.news[runsOn]) == maxListed { // it is found again
		return
	}
	if !slices.ContainsFunc(r.news[runsOn], func(other news) bool { return other.Job == n.Job }) {
		r.news[runsOn] = append(r.news[runsOn], n)
	}
}

// dueDigests returns the messages that may be sent now. A call with a snapshot that includes one no longer returns it.
func (g *digester) dueDigests(snap *state.Snapshot, now job.Time) (list []state.Command) {
	for uid, r := range g.readers {
		d := snap.StoredDestination(uid, r.pipelines.owner.User)
		oldest := now
		for kind := range numKinds {
			r.news[kind] = slices.DeleteFunc(r.news[kind], func(n news) bool {
				if kind == runsOn {
					return slices.Contains(d.Warned, n.Job) || !snap.IsUnfinished(n.Job) || snap.Destination(uid, n.Owner) == nil
				}
				return snap.Ending(n.number) == nil
			})
			if len(r.news[kind]) == 0 {
				r.unlisted[kind] = 0
			} else {
				oldest = min(oldest, r.news[kind][0].QueuedAt)
			}
		}
		if now.Sub(oldest) >= gatherTime && now >= d.NextDigest() {
			list = append(list, r.digest(snap.Cluster().Name))
		}
	}
	return list
}

// digest returns the command that tells the reader all news. The most urgent is explained, and the rest is listed.
func (r *reader) digest(cluster string) *state.QueueDigest {
	c := &state.QueueDigest{}
	var counts, lines []string
	var first *news
	for kind, list := range r.news {
		for i, n := range list {
			first = cmp.Or(first, &list[i])
			lines = append(lines, n.describe())
			if kind == runsOn {
				c.Warned = append(c.Warned, n.Job)
			} else {
				c.Endings = append(c.Endings, n.number)
			}
		}
		verb := [numKinds]string{"failed", "lost a task", "completed"}[kind]
		if more := r.unlisted[kind]; more > 0 {
			lines = append(lines, fmt.Sprintf("%d more %s; sacct lists them", more, verb))
		}
		if len(list) > 0 {
			counts = append(counts, english.Count(len(list)+r.unlisted[kind], "job")+" "+verb)
		}
	}
	notice := &job.MailNotice{Subject: cluster + ": " + lines[0], Text: first.explanation}
	if len(lines) > 1 {
		notice.Subject = cluster + ": " + strings.Join(counts, ", ")
		notice.Text += "Since the previous message:\n  " + strings.Join(lines, "\n  ") + "\n"
	}
	notice.Text += fmt.Sprintf("More: muster why %d\n", first.Job)
	c.Mail = new(*first.MailEvent)
	c.Mail.Notice = notice
	return c
}

// describe returns one line about the news.
func (n *news) describe() string {
	subject := "job"
	if n.Summary {
		subject = "array"
	}
	subject = fmt.Sprintf("%s %d (%s)", subject, n.Job, english.Printable(n.Name))
	switch {
	case n.Event == 0:
		return subject + " runs on after a task has failed"
	case n.Event == job.MailFail && n.jobs > 1:
		return subject + " failed in a pipeline of " + english.Count(n.jobs, "job")
	case n.Event == job.MailFail:
		return subject + " failed"
	case n.jobs > 1 && n.failures > 0:
		return fmt.Sprintf("a pipeline of %d jobs has finished with %s, after %s", n.jobs, subject, english.Count(n.failures, "failure"))
	case n.jobs > 1:
		return fmt.Sprintf("a pipeline of %d jobs has completed with %s", n.jobs, subject)
	}
	return subject + " completed"
}

// runDigests queues the messages about users' jobs until ctx is canceled.
func (s *Sender) runDigests(ctx context.Context, deadTasks <-chan news) {
	g := &digester{readers: map[uint32]*reader{}}
	s.Env.Every(ctx, passInterval, func(snap, _ *state.Snapshot) {
		now := s.Env.Core.Now()
		g.observe(snap, now)
		for len(deadTasks) > 0 {
			g.noteDeadTask(snap, <-deadTasks)
		}
		commands := g.dueDigests(snap, now)
		if len(g.spent) > 0 {
			commands = append(commands, &state.QueueDigest{Endings: g.spent})
		}
		if s.Env.Propose(ctx, "messages about jobs", commands...) != task.Uncommitted {
			g.spent = nil
		}
	})
}
