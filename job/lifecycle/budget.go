package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"muster/job"
)

const (
	// StableTime is how long a job must run undisturbed to end a series of failures.
	StableTime = 10 * time.Minute
	// maxEarlyCrashes is how many crashes in a row --restart-on-failure forgives.
	maxEarlyCrashes = 3
	// maxUncertain bounds the crashes that are put down to uncertain faults. A run of uncertainMemory starts the
	// count again.
	maxUncertain    = 3
	uncertainMemory = time.Hour
	// maxDoublings keeps a backoff from overflowing.
	maxDoublings = 24
)

type tallies []job.CauseTally

func ranFor(e *job.Ending) time.Duration { return time.Duration(e.Ran) * time.Millisecond }

// tallyBefore returns a copy of the tallies without the series that an ending breaks. This is the only rule by which
// a budget is restored.
func tallyBefore(past *job.History, e *job.Ending) tallies {
	list := slices.Clone(past.Tallies)
	budget := rules[e.Cause].Budget
	for i := range list {
		isOfAnotherKind := budget != Neutral && budget != Launches && budget != rules[list[i].Cause].Budget
		if isOfAnotherKind || ranFor(e) >= StableTime {
			list[i].InRow = 0
			list[i].Since = 0
		}
	}
	return list
}

// Remember returns the history of a job that goes on now, after an ending.
func Remember(past job.History, e *job.Ending, now job.Time) job.History {
	list := tallyBefore(&past, e)
	budget := rules[e.Cause].Budget
	if budget != Free && budget != Neutral {
		at := slices.IndexFunc(list, func(t job.CauseTally) bool { return t.Cause == e.Cause })
		if at < 0 {
			at = len(list)
			list = append(list, job.CauseTally{Cause: e.Cause})
		}
		list[at].Total++
		if ranFor(e) < StableTime {
			list[at].InRow++
			list[at].Since = cmp.Or(list[at].Since, e.At)
		}
	}
	next := job.History{Tallies: list, Restarts: past.Restarts, LastAt: e.At, ResumedAt: now}
	if e.IsRestart {
		next.Restarts++
	}
	if budget != Free && ranFor(e) < uncertainMemory {
		next.Uncertain = past.Uncertain
	}
	if e.IsUncertain {
		next.Uncertain++
	}
	return next
}

// Forgive returns the history of a job that has been released from a hold, which ends any series of failures.
func Forgive(past job.History) job.History {
	past.Tallies = tallyBefore(&past, &job.Ending{Cause: job.CauseRequeue})
	return past
}

// AcceptsUncertain reports whether a crash at the given time may still be put down to an uncertain fault.
func AcceptsUncertain(j *job.Job, at job.Time) bool {
	return j.Past.Uncertain < maxUncertain || at.Sub(j.DisturbedAt()) >= uncertainMemory
}

// sum adds up the tallies of the causes that match.
func (list tallies) sum(match func(job.Cause) bool) job.CauseTally {
	var sum job.CauseTally
	for _, t := range list {
		if !match(t.Cause) {
			continue
		}
		sum.Total += t.Total
		sum.InRow += t.InRow
		if t.InRow > 0 {
			sum.Since = min(cmp.Or(sum.Since, t.Since), t.Since)
		}
	}
	return sum
}

func (list tallies) ofBudget(b Budget) job.CauseTally {
	return list.sum(func(c job.Cause) bool { return rules[c].Budget == b })
}

// checkBudget returns why a job with the given --max-restarts gets no further restart, or "" if it does.
func (list tallies) checkBudget(cause job.Cause, limit uint32) string {
	budget := rules[cause].Budget
	used := list.ofBudget(budget)
	crashes := list.sum(func(c job.Cause) bool { return c == job.CauseCrash }).InRow
	switch {
	case cause == job.CauseCrash && crashes >= maxEarlyCrashes:
		return fmt.Sprintf("crash loop: %d attempts in a row failed within %d minutes", crashes+1, StableTime/time.Minute)
	case budget == Own && used.Total >= limit, limit == 0:
		return fmt.Sprintf("the limit of %d restarts is reached", limit)
	case budget == Faults && used.InRow >= limit:
		return fmt.Sprintf("the limit of %d restarts is reached, with less than %d minutes between the faults", limit, StableTime/time.Minute)
	}
	return ""
}

// isHoldDue returns the length of the series with one more ending under a rule, and whether that holds the job.
func (list tallies) isHoldDue(rule *Rule, now job.Time) (uint32, bool) {
	series := list.sum(func(c job.Cause) bool {
		other := &rules[c]
		return other.Budget == rule.Budget && other.HoldAfter == rule.HoldAfter && other.HoldSpan == rule.HoldSpan
	})
	n := series.InRow + 1
	return n, rule.HoldAfter != 0 && n >= rule.HoldAfter && now.Sub(series.Since) >= rule.HoldSpan
}

// backoff returns the delay of a restart after a number of failures in a row: none at first, and then doubling
// from a second.
func backoff(id job.ID, inRow uint32, limit time.Duration) time.Duration {
	if inRow == 0 {
		return 0
	}
	delay := min(time.Second<<min(inRow-1, maxDoublings), limit)
	// The job ID stands in for a random number, so that jobs that fail together restart at different times.
	return delay + delay*time.Duration(id%16)/64
}

const (
	// maxAvoidedNodes bounds job.Rejections.Avoid. The nodes that rejected the job first are dropped.
	maxAvoidedNodes = 16
	// quickRetries is the number of nodes that may reject a job before it waits. More suggest a cause that all
	// nodes share, such as an outage of the directory.
	quickRetries = 2
	// Bounds on that wait, in milliseconds.
	minRejectionWait job.Time = 5_000
	maxRejectionWait job.Time = 300_000
)

// WouldRejectionHold reports whether one more rejection would hold a job.
func WouldRejectionHold(j *job.Job, now job.Time) bool {
	_, isDue := tallies(j.Past.Tallies).isHoldDue(&rules[job.CauseRejection], now)
	return isDue
}

// AfterRejection returns job.Job.Rejections for a job whose history ends with a rejection by the named node.
func AfterRejection(j *job.Job, node string, now job.Time) *job.Rejections {
	var next job.Rejections
	if j.Rejections != nil {
		next = *j.Rejections
	}
	if !slices.Contains(next.Avoid, node) {
		next.Avoid = append(slices.Clone(next.Avoid[max(0, len(next.Avoid)+1-maxAvoidedNodes):]), node)
	}
	// The wait grows with the age of the trouble, so that a job continues soon after a short outage. It at most
	// doubles with each rejection, because the job may have spent that time waiting for its turn.
	series := tallies(j.Past.Tallies).ofBudget(Launches)
	doubled := minRejectionWait << min(series.InRow, maxDoublings) / 2
	wait := max(minRejectionWait, min((now-series.Since)/4, doubled, maxRejectionWait))
	next.RetryAt = now
	if len(next.Avoid) > quickRetries {
		next.RetryAt += wait
	}
	next.AvoidUntil = now + 2*wait
	return &next
}
