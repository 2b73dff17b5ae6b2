package view

import (
	"math"

	"muster/job"
)

// Durations, in the unit of job.Time.
const (
	Second = job.Time(1000)
	Minute = 60 * Second
)

// Never is later than all other times.
const Never = job.Time(math.MaxInt64)

// Overrun is how much longer a job that should already have ended is expected to hold its nodes.
const Overrun = Second

// AllocEnd returns when an allocation with the given NodeAlloc.Until is expected to be released.
func AllocEnd(until, now job.Time) job.Time {
	if until == 0 {
		return Never
	}
	return CeilSecond(max(until, now+Overrun))
}

// EndOf returns when a job that starts at start reaches its time limit.
func EndOf(start job.Time, limit job.Minutes) job.Time {
	return CeilSecond(AddTime(start, Duration(limit)))
}

// Duration converts a time limit to a duration, which is Never for job.Unlimited.
func Duration(limit job.Minutes) job.Time {
	if limit == job.Unlimited {
		return Never
	}
	return job.Time(limit) * Minute
}

// AddTime returns t plus d, saturating at Never.
func AddTime(t, d job.Time) job.Time {
	if d >= Never-t {
		return Never
	}
	return t + d
}

// CeilSecond rounds t up to a whole second, so that ends that are close together coincide.
func CeilSecond(t job.Time) job.Time {
	if t >= Never-Second {
		return Never
	}
	return (t + Second - 1) / Second * Second
}

// CeilMinutes converts a duration to minutes, rounding up. Negative durations give 0.
func CeilMinutes(d job.Time) job.Minutes {
	return job.Minutes((max(0, d) + Minute - 1) / Minute)
}

// OrNever returns end, or Never if it is unset.
func OrNever(end job.Time) job.Time {
	if end == 0 {
		return Never
	}
	return end
}
