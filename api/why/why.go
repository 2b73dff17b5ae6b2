// Package why puts the explanation of a job into words, for muster why, the REST API and mail.
package why

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/timezone"
	"muster/job"
)

// Format returns the explanation for a job, with times in the reply's time zone.
func Format(r *api.WhyReply) string {
	p := newPrinter(r)
	summary := Summarize(r)
	p.printFindings(&summary)
	p.printEndpoint(r.Endpoint)
	p.printSnapshot(r)
	switch {
	case isBlockedByDependency(r):
	case r.State == job.Pending:
		p.printPending(r, summary.Sentence)
	case r.Booting == "":
		p.printStaging(r.Job, r.Staging)
		p.printCleanup(r.Activity)
		p.printRunning(r)
		p.printReasons(r.Reasons)
		p.printNodeWaits(r.Waits)
		p.printStanding(r.Standing)
	}
	if r.IsPartial {
		p.line("This is from the scheduler's last plan. For what is in the job's way and what would help, use muster why --wait.")
	}
	p.printNextSteps(&summary)
	return p.text.String()
}

func (p *printer) printPending(r *api.WhyReply, sentence string) {
	reasons := r.Reasons
	if len(reasons) > 0 && reasons[0].Detail != "" && strings.Contains(sentence, english.Printable(reasons[0].Detail)) {
		p.line("  Its reason is %s.", reasons[0].Reason)
		reasons = reasons[1:]
	}
	p.printReasons(reasons)
	if r.Preemption != nil {
		p.printPreemption(r.Preemption)
	}
	p.printClaim(r.Claim)
	p.printBlockers(r.Blockers, r.MoreBlockers)
	p.printVictims(r.Victims, r.MoreVictims)
	p.printTurn(r)
	p.printStart(r)
	if r.Likely.IsKnown() {
		p.line("It is likely to start %s.", describeWait(r.Likely))
		if r.Planned != 0 {
			p.line("The two differ because the plan assumes that jobs run to their time limits, whereas the estimate uses past run times.")
		}
	}
	p.printSuggestions(r)
}

func (p *printer) printEndpoint(e *api.JobEndpoint) {
	if e == nil {
		return
	}
	where := ""
	if e.URL != "" {
		where = " at " + e.URL
	}
	switch {
	case e.Service != "":
		p.line("It is a replica of service %s (revision %d)%s, and is %s.", e.Service, e.Revision, where, e.Status)
	case e.Revision != 0:
		p.line("It was a replica of a service that has been deleted.")
	case e.URL == "" && e.IsReady:
		p.line("It is exposed, and is ready. Its owner reaches it with muster port-forward.")
	default:
		p.line("It is exposed%s, and is %s.", where, e.Status)
	}
}

func (p *printer) printSnapshot(r *api.WhyReply) {
	if s := r.Snapshot; s != nil {
		p.line("Its code is snapshot %s of %s (%s); muster diff %s shows what has changed since.", s.ShortID(), english.Printable(s.Root), s.Describe(), r.Job)
	}
}

func (p *printer) printReasons(reasons []api.WhyReason) {
	for i, w := range reasons {
		if !slices.Contains(reasons[:i], w) {
			p.line("  %s: %s", w.Reason, w.Detail)
		}
	}
}

func describeBoot(r *api.WhyReply) string {
	return fmt.Sprintf("Job %s has its nodes and is waiting for %s to power up. Its time limit counts from then.", r.Job, r.Booting)
}

// Notes returns the sentences of Format other than the reasons, blockers, planned and likely starts,
// suggestions and standing, for a display that presents these in its own way.
func Notes(r *api.WhyReply) []string {
	p := newPrinter(r)
	p.printEndpoint(r.Endpoint)
	p.printSnapshot(r)
	if r.Preemption != nil {
		p.printPreemption(r.Preemption)
	}
	p.printClaim(r.Claim)
	p.printVictims(r.Victims, r.MoreVictims)
	p.printTurn(r)
	switch {
	case r.Booting != "":
		p.line("%s", describeBoot(r))
	case r.NeedsNodes() || r.Elastic != nil && r.State.IsActive():
		p.printRunning(r)
	case r.State != job.Pending, isBlockedByDependency(r):
	case r.Planned != 0 && !r.Never:
		p.printPostponement(r)
		p.printCaveats(r)
	default:
		p.printStart(r)
	}
	p.printStaging(r.Job, r.Staging)
	p.printCleanup(r.Activity)
	p.printNodeWaits(r.Waits)
	return p.lines()
}

// lines returns the lines so far, without indentation.
func (p *printer) lines() []string {
	notes := []string{}
	for line := range strings.Lines(p.text.String()) {
		notes = append(notes, strings.TrimSpace(line))
	}
	return notes
}

// printer collects the lines of an explanation.
type printer struct {
	zone *time.Location
	now  job.Time
	text strings.Builder
}

func newPrinter(r *api.WhyReply) *printer {
	zone := timezone.LoadOrUTC(r.Zone)
	return &printer{zone: zone, now: r.Now}
}

func (p *printer) line(format string, args ...any) {
	fmt.Fprintf(&p.text, format+"\n", args...)
}

// date formats a time as squeue does.
func (p *printer) date(t job.Time) string {
	return t.Std().In(p.zone).Format("2006-01-02T15:04:05")
}

// roundMinutes converts a wait to minutes, rounded to an hour if it takes days.
func roundMinutes(wait job.Time) int64 {
	left := (time.Duration(wait) * time.Millisecond).Round(time.Minute)
	if left >= 24*time.Hour {
		left = left.Round(time.Hour)
	}
	return int64(left / time.Minute)
}

// fromNow formats the distance to a time.
func (p *printer) fromNow(t job.Time) string {
	left := roundMinutes(t - p.now)
	if left <= 0 {
		return "in less than a minute"
	}
	return "in " + english.Minutes(left)
}

func (p *printer) printPreemption(preemption *api.WhyPreemption) {
	by := preemption.By + preemption.Cause.Clause()
	p.line("It was preempted at %s for %s.", p.date(preemption.At), by)
}

func (p *printer) printBlockers(blockers []api.WhyBlocker, more uint32) {
	if len(blockers) == 0 {
		if more > 0 {
			p.line("It is waiting for %s.", english.Count(more, "other job"))
		}
		return
	}
	p.line("It is waiting for:")
	for i := range blockers {
		p.line("  job %s, %s", blockers[i].Job, p.describeBlocker(&blockers[i]))
		if obstacles := blockers[i].Obstacles; len(obstacles) > 0 {
			p.line("    %s", DescribeObstacles(obstacles))
		}
	}
	if more > 0 {
		p.line("  and %s", english.Count(more, "other job"))
	}
}

func (p *printer) describeBlocker(b *api.WhyBlocker) string {
	until := "with no time limit"
	if b.End != 0 {
		until = "until " + p.date(b.End)
	}
	switch {
	case b.Holds != "" && !b.Running:
		return fmt.Sprintf("ahead in the queue, which has booked %s %s", b.Holds, until)
	case b.Holds != "":
		return fmt.Sprintf("which holds %s %s", b.Holds, until)
	case b.Running:
		return fmt.Sprintf("running on %s %s", b.Nodes, until)
	case b.Nodes == "":
		return "which is pending and would take its place"
	case b.Start == 0:
		return fmt.Sprintf("ahead in the queue, for which %s will be kept free", b.Nodes)
	}
	return fmt.Sprintf("ahead in the queue, planned on %s from %s %s", b.Nodes, p.date(b.Start), until)
}

func (p *printer) printStart(r *api.WhyReply) {
	switch {
	case r.Never:
		p.line("It can never start as requested. Change it with scontrol update, cancel it, or ask an administrator.")
	case r.Planned != 0:
		where := ""
		if r.Nodes != "" {
			where = ", on " + r.Nodes
		}
		switch {
		case r.Tentative:
			p.line("It is forecast to start at %s (%s)%s.", p.date(r.Planned), p.fromNow(r.Planned), where)
		case r.Latest() == 0:
			p.line("It is planned to start at %s (%s)%s.", p.date(r.Planned), p.fromNow(r.Planned), where)
		default:
			p.line("It is planned to start at %s at the latest (%s)%s.", p.date(r.Planned), p.fromNow(r.Planned), where)
		}
		p.printPostponement(r)
		p.printCaveats(r)
	case r.NotBefore != 0:
		p.line("It cannot start before %s (%s), and has no planned start until then.", p.date(r.NotBefore), p.fromNow(r.NotBefore))
	case r.Unplanned != "":
		p.line("It has no planned start: %s.", r.Unplanned)
	default:
		p.line("It has no planned start.")
	}
}

// describeWait formats a range as "in 10 minutes to 2 hours" or "within 5 minutes".
func describeWait(w job.WaitRange) string {
	from := english.Minutes(roundMinutes(w.Min))
	to := english.Minutes(max(1, roundMinutes(w.Max)))
	switch {
	case w.Min == 0:
		return "within " + to
	case from == to:
		return "in about " + to
	}
	return "in " + from + " to " + to
}

// printCaveats says what can still move a planned start.
func (p *printer) printCaveats(r *api.WhyReply) {
	if r.Tentative {
		p.line("It has no backfill reservation yet, so jobs that fit sooner may delay it.")
	}
	if r.Shortness < r.MaxShortness {
		others := "Jobs"
		if r.Turn > 0 {
			others = "Its user's jobs"
		}
		p.line("It has %d of %d priority points for shortness, and gains the rest as it waits. %s with more may go first.", r.Shortness, r.MaxShortness, others)
	}
}

// printTurn says where a job's user stands among the waiting users.
func (p *printer) printTurn(r *api.WhyReply) {
	const rule = "Users take turns: whoever holds and has lately used least goes first (see sshare -a), but a job that has waited for two days can pass them."
	switch {
	case r.Turn == 0 || r.Ahead == 0:
	case r.Turn == 1:
		p.line("%s This job's user is next.", rule)
	default:
		p.line("%s This job's user is number %d in line. A user has a separate place for each account.", rule, r.Turn)
	}
}

func (p *printer) printPostponement(r *api.WhyReply) {
	if r.Postponed != "" {
		p.line("Its planned start was postponed: %s.", r.Postponed)
	}
}

func (p *printer) printSuggestions(r *api.WhyReply) {
	switch {
	case len(r.Suggestions) == 0:
		return
	case r.Never:
		p.line("It could start with any of these changes:")
	default:
		p.line("It would start sooner with any of these changes:")
	}
	for _, s := range r.Suggestions {
		when := "now"
		if s.Start > p.now {
			when = p.fromNow(s.Start)
		}
		if s.Reclaims {
			when += ", by reclaim"
		}
		p.line("  %s: %s", s.Change, when)
	}
}
