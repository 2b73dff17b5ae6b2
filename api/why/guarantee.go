package why

import (
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/english"
	"muster/job"
	"muster/slurm"
)

// obstacleText holds the words for an obstacle.
type obstacleText struct {
	name      string // in the REST API
	ofBlocker string
	exception string
}

const (
	cannotBeRequeued = "jobs in its way cannot be requeued"
	cannotBeMoved    = "jobs in its way are covered by a guarantee and cannot be moved"
)

var obstacleTexts = map[job.Obstacle]obstacleText{
	job.ObstacleInteractive:      {"Interactive", "not reclaimed, because it is interactive", cannotBeRequeued},
	job.ObstacleNoRequeue:        {"NoRequeue", "not reclaimed, because it cannot be requeued (--no-requeue)", cannotBeRequeued},
	job.ObstaclePreemptOff:       {"PreemptOff", "not reclaimed, because its partition has PreemptMode=OFF", cannotBeRequeued},
	job.ObstacleNotCharged:       {"NotCharged", "not reclaimed, because it counts against no guarantee", "jobs in its way count against no guarantee"},
	job.ObstacleCovered:          {"Covered", "not reclaimed, because its account's guarantee covers it", cannotBeMoved},
	job.ObstacleCoveredTogether:  {"CoveredTogether", "not reclaimed, because its account cannot spare it along with the other jobs in the way", cannotBeMoved},
	job.ObstacleLongerTerms:      {"LongerTerms", "its QOS or partition gives it a longer exempt time or grace time", "a QOS or partition gives jobs in its way a longer exempt time or grace time"},
	job.ObstacleJobAhead:         {"JobAhead", "", "a job ahead of it has reserved the nodes"},
	job.ObstacleReservation:      {"Reservation", "not reclaimed, because it runs in an advance reservation", "an advance reservation holds resources that it needs"},
	job.ObstacleWouldNotRestart:  {"WouldNotRestart", "not moved, because it would not restart at once", ""},
	job.ObstacleNotSmaller:       {"NotSmaller", "not moved, because it is not smaller than this job", ""},
	job.ObstacleNamesItsNodes:    {"NamesItsNodes", "not moved, because it names its nodes (--nodelist)", ""},
	job.ObstacleMovedBefore:      {"MovedBefore", "not moved again for a job with --nodelist or --exclude", ""},
	job.ObstacleNoRoomElsewhere:  {"NoRoomElsewhere", "not moved, because there is no room for it elsewhere", ""},
	job.ObstacleOvercommitted:    {"Overcommitted", "", "the guarantees exceed the capacity in service"},
	job.ObstacleNodesUnavailable: {"NodesUnavailable", "", "nodes that it needs are out of service"},
	job.ObstacleOwnLimits:        {"OwnLimits", "", "a limit of its association, QOS or array holds it"},
	job.ObstacleDeadline:         {"Deadline", "", "a reclaim would end too late for its deadline"},
}

// ObstacleNames returns the identifiers of obstacles in the REST API.
func ObstacleNames(obstacles []job.Obstacle) (names []string) {
	for _, o := range obstacles {
		names = append(names, obstacleTexts[o].name)
	}
	return names
}

// DescribeObstacles says why a blocker does not make way. It returns "" for no obstacles.
func DescribeObstacles(obstacles []job.Obstacle) string {
	var parts []string
	for _, o := range obstacles {
		parts = append(parts, obstacleTexts[o].ofBlocker)
	}
	return strings.Join(parts, "; ")
}

// DescribeStanding returns the sentences of muster why about a running job's standing, with times in an
// IANA time zone.
func DescribeStanding(s *job.Standing, now job.Time, zone string) []string {
	p := newPrinter(&api.WhyReply{Now: now, Zone: zone})
	p.printStanding(s)
	return p.lines()
}

func (p *printer) printStanding(s *job.Standing) {
	if s == nil {
		return
	}
	when := "at any time"
	if s.ExemptUntil > p.now {
		when = fmt.Sprintf("from %s (%s)", p.date(s.ExemptUntil), p.fromNow(s.ExemptUntil))
	}
	switch {
	case s.Cover == job.Covered:
		p.line("It is covered by its account's guarantee, so no other account can reclaim it.")
		if s.ExemptUntil != 0 {
			p.line("That can change if its account starts more jobs. It may also be moved to other nodes for a larger job.")
		}
	case s.ExemptUntil == 0:
		p.line("It runs beyond its account's guarantee, but cannot be reclaimed, because it cannot be requeued.")
	case s.Cover == job.CoveredByParent:
		p.line("It is borrowing within a parent account's guarantee. Only accounts that share that guarantee can reclaim it, %s.", when)
	default:
		p.line("It is borrowing, and can be reclaimed %s.", when)
	}
	if s.ReclaimableAt() != 0 {
		p.line("While its account is over its guarantee, any of its jobs that it can spare may be chosen.")
	}
	for _, c := range s.Charges {
		p.line("It counts as %s.", describeCharge(c))
	}
}

func describeCharge(c job.Charge) string {
	text := c.TRES + "=" + slurm.FormatTRESCount(c.TRES, c.Count)
	switch {
	case c.Count == 0:
		return fmt.Sprintf("a fraction of one %s, for its CPUs or memory", c.TRES)
	case c.Blocked > 0:
		return fmt.Sprintf("%s, including %d that its CPUs or memory make unusable", text, c.Blocked)
	}
	return text
}

func (p *printer) printClaim(c *job.Claim) {
	if c == nil {
		return
	}
	within := "within its account's guarantee"
	if c.Cover == job.CoveredByParent {
		within = "within a parent account's guarantee only, and can reclaim only from accounts outside that parent"
	}
	switch {
	case !slices.ContainsFunc(c.Needs, func(n job.Need) bool { return n.Charge.Count > n.Charge.Blocked }):
		p.line("It requests nothing that is guaranteed, so it cannot reclaim.")
	case c.Cover == job.Borrowing:
		p.line("It is beyond its account's guarantee, so it would have to borrow, and cannot reclaim.")
	case c.AfterUnlimited:
		p.line("Once a job without a time limit has ended, it is %s. Until then it would have to borrow.", within)
	case c.From != 0:
		p.line("From %s (%s), it is %s. Until then it would have to borrow.", p.date(c.From), p.fromNow(c.From), within)
	case c.Displaces:
		p.line("In place of its account's jobs of a lower QOS, it is %s.", within)
	default:
		p.line("It is %s.", within)
	}
	for _, n := range c.Needs {
		p.line("  It counts as %s.%s", describeCharge(n.Charge), describeRoom(n))
	}
	var exceptions []string
	for _, o := range c.Exceptions {
		exceptions = append(exceptions, obstacleTexts[o].exception)
	}
	if len(exceptions) > 0 {
		p.line("It waits longer than a reclaim takes, because %s.", strings.Join(slices.Compact(exceptions), ", and "))
	}
}

// describeRoom returns a space and a sentence about the guarantee of a need, or "" if that is private.
func describeRoom(n job.Need) string {
	format := func(count uint64) string { return slurm.FormatTRESCount(n.Charge.TRES, count) }
	switch {
	case n.Account == "":
		return ""
	case n.Guaranteed == 0:
		return fmt.Sprintf(" Account %s has no guarantee of that for its own jobs.", n.Account)
	}
	text := fmt.Sprintf(" Account %s is guaranteed %s, with %s in use", n.Account, format(n.Guaranteed), format(n.Used))
	if n.Booked > 0 {
		text += fmt.Sprintf(" and %s booked for jobs ahead", format(n.Booked))
	}
	if n.Excess > 0 {
		text += ", and would exceed that by " + format(n.Excess)
		if n.Used+n.Booked+n.Charge.Count < n.Guaranteed {
			text += ", because the rest is of another type"
		}
	}
	return text + "."
}

func (p *printer) printVictims(victims []api.WhyVictim, more uint32) {
	for _, v := range victims {
		fate := "preempted"
		if v.Moved {
			fate = "moved to other nodes"
		} else if v.Shrinks {
			fate = "shrunk"
		}
		if v.At == 0 {
			p.line("Job %s is about to be %s for it.", v.Job, fate)
		} else {
			p.line("Job %s will be %s for it at %s (%s).", v.Job, fate, p.date(v.At), p.fromNow(v.At))
		}
	}
	if more > 0 {
		p.line("%s will be preempted or moved in time for its start.", english.Count(more, "other job"))
	}
}
