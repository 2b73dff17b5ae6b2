package admit

import (
	"cmp"
	"fmt"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/slurm"
)

// setTimeLimit sets the time limit or adjusts it with += or -=. Only operators may extend a
// running job.
func setTimeLimit(u *jobUpdate, p api.Pair) error {
	m, err := slurm.ParseTimeLimit(p.Value)
	if err != nil {
		return service.InvalidValueError(p)
	}
	old := u.currentLimit()
	if s, _ := slurm.ParseSeconds(p.Value); s == 0 && p.Op == "" { // here 0 means no time left; at submit it means no limit
		if u.old.State.IsActive() {
			u.cmd.Limit = new(job.Minutes)
			return nil
		}
		err := u.changeLimit(1, old)
		u.request.Timing.ZeroLimit = true
		return err
	}
	if p.Op != "" {
		switch {
		case old == 0 || old == job.Unlimited || m == job.Unlimited:
			return scontrolError{text: "Cannot increment/decrement TimeLimit when set to UNLIMITED."}
		case p.Op == "-" && m >= old:
			return scontrolError{text: fmt.Sprintf("TimeLimit decrement larger than current time limit (%d > %d)", m, old)}
		case p.Op == "-":
			m = old - m
		case old+m < old || old+m >= job.Unlimited:
			return service.InvalidValueError(p)
		default:
			m += old
		}
	}
	return u.changeLimit(m, old)
}

// currentLimit returns the job's time limit, falling back to its partition's for a pending job.
func (u *jobUpdate) currentLimit() job.Minutes {
	if u.old.State != job.Pending {
		return u.old.Times.Limit
	}
	if u.request.Timing.Limit != 0 || len(u.request.Partitions) == 0 {
		return u.request.Timing.Limit
	}
	p := u.snap.Partition(u.request.Partitions[0])
	if p == nil {
		return 0
	}
	return cmp.Or(p.DefaultTime, p.MaxTime)
}

// changeLimit changes the time limit from old to m. Without operator rights, a pending job's limit
// may rise only to its partition's maximum and a running job's may not rise.
func (u *jobUpdate) changeLimit(m, old job.Minutes) error {
	if u.old.State == job.Pending {
		limit := job.Unlimited
		if len(u.request.Partitions) > 0 {
			if p := u.snap.Partition(u.request.Partitions[0]); p != nil && p.MaxTime != 0 {
				limit = p.MaxTime
			}
		}
		if m > old && m > limit && !u.callerIsOperator() {
			return api.Reject(api.ErrDenied, api.CodeDenied)
		}
		t := &u.request.Timing
		t.Limit = m
		t.ByPolicy = false
		t.ZeroLimit = false
		t.ByAdmin = u.callerIsOperator()
		u.cmd.Limit = &m
		return nil
	}
	if m > old && !u.callerIsOperator() {
		return api.Reject(api.ErrDenied, api.CodeDenied)
	}
	u.cmd.Limit = &m
	return nil
}

// setEndTime sets a running job's time limit to the span from its start to the given time, rounded
// up to minutes.
func setEndTime(u *jobUpdate, p api.Pair) error {
	t, err := service.ParseTimePair(p)
	if err != nil {
		return err
	}
	start := u.old.Times.Start
	if !u.old.State.IsActive() {
		return api.Reject(api.ErrState, api.CodeNotRunning)
	}
	if t <= start {
		return service.InvalidValueError(p)
	}
	minutes := (int64(t-start) + 59_999) / 60_000
	if minutes >= int64(job.Unlimited) {
		return service.InvalidValueError(p)
	}
	return u.changeLimit(job.Minutes(minutes), u.old.Times.Limit)
}

func setTimeMin(u *jobUpdate, p api.Pair) error {
	m, err := slurm.ParseTimeLimit(p.Value)
	if err != nil {
		return service.InvalidValueError(p)
	}
	if u.old.State != job.Pending {
		return nil // the time limit of a started job is already fixed
	}
	if m == job.Unlimited { // ParseTimeLimit maps 0 to Unlimited
		m = 0
	}
	u.request.Timing.MinLimit = m
	return nil
}

func setStartTime(u *jobUpdate, p api.Pair) error {
	t, err := service.ParseTimePair(p)
	if t != 0 {
		t = max(t, u.now)
	}
	u.request.Timing.Begin = t
	u.cmd.SetsBegin = true
	return err
}

func setDeadline(u *jobUpdate, p api.Pair) error {
	t, err := service.ParseTimePair(p)
	if t != 0 && t <= u.now {
		return api.Reject(api.ErrInvalid, api.CodeTime)
	}
	if u.old.State != job.Pending {
		return err // the job has already started, so a deadline has no effect
	}
	if !u.callerIsOperator() {
		return api.Reject(api.ErrDenied, api.CodeDenied)
	}
	u.request.Timing.Deadline = t
	return err
}
