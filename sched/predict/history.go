package predict

import "muster/job"

// Depth is the number of past run times per user that a prediction is based on.
const Depth = 2

const (
	second job.Time = 1000
	minute          = 60 * second
	hour            = 60 * minute
	day             = 24 * hour
	week            = 7 * day
)

// History holds the run times of each user's most recent jobs, by UID and in milliseconds.
type History map[uint32][]job.Time

// Add records the run time of the user's latest job, and forgets all but the last Depth.
func (h History) Add(uid uint32, runTime job.Time) {
	runTimes := append(h[uid], runTime)
	h[uid] = runTimes[max(0, len(runTimes)-Depth):]
}

// RunTime returns how long a finished job ran, in milliseconds. It returns false if that says
// nothing about the user's next job, because the job never started or the cluster interrupted it.
func RunTime(j *job.Job) (job.Time, bool) {
	if j.Alloc == nil || j.Times.Start == 0 || j.Period(0).Continues {
		return 0, false
	}
	switch j.State {
	case job.Completed, job.Failed, job.Cancelled, job.Timeout, job.OutOfMemory:
		return max(0, j.Times.End-j.Times.Start-j.Times.TotalSuspended()), true
	}
	return 0, false
}

// meanRunTime returns the mean of the user's recent run times, or false if there are none.
func (h History) meanRunTime(uid uint32) (job.Time, bool) {
	runTimes := h[uid]
	if len(runTimes) == 0 {
		return 0, false
	}
	var sum job.Time
	for _, t := range runTimes {
		sum += t
	}
	return sum / job.Time(len(runTimes)), true
}

// predictMinutes predicts the run time of a pending job with the given time limit, rounded up to at
// least a minute.
func (h History) predictMinutes(uid uint32, limit job.Minutes) job.Minutes {
	runTime, known := h.meanRunTime(uid)
	if !known {
		return limit
	}
	return min(limit, job.Minutes(max(1, (runTime+minute-1)/minute)))
}

// predictEnd predicts when a job that holds resources will release them. until is when it must have
// done so, or 0 for never, and is returned if nothing better is known.
func (h History) predictEnd(j *job.Job, now, until job.Time) job.Time {
	runTime, known := h.meanRunTime(j.Owner.UID)
	if !known || j.State != job.Running || j.Attempt.Cancel != nil {
		return until
	}
	elapsed := now - j.Times.Start - j.Times.TotalSuspended()
	remaining := runTime - elapsed
	if remaining <= 0 {
		remaining = elapsed
	}
	end := now + max(second, remaining)
	if until == 0 {
		return end
	}
	return min(end, until)
}
