package admit

import (
	"cmp"
	"fmt"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
)

// setTimeLimit takes a limit, or one to add or take away. Only operators
// give a running job more time.
func setTimeLimit(u *jobUpdate, p api.Pair) error {
	m, err := slurm.ParseTimeLimit(p.Value)
	if err != nil {
		return service.BadValue(p)
	}
	old := u.limit()
	if s, _ := slurm.ParseSeconds(p.Value); s == 0 && p.Op == "" { // no time is left; for a new job it would be no limit
		if u.job.State.Active() {
			u.cmd.Limit = new(job.Minutes)
			return nil
		}
		err := u.newLimit(1, old)
		u.request.Timing.NoTime = true
		return err
	}
	if p.Op != "" {
		switch {
		case old == 0 || old == job.Unlimited || m == job.Unlimited:
			return ownError{text: "Cannot increment/decrement TimeLimit when set to UNLIMITED."}
		case p.Op == "-" && m >= old:
			return ownError{text: fmt.Sprintf("TimeLimit decrement larger than current time limit (%d > %d)", m, old)}
		case p.Op == "-":
			m = old - m
		case old+m < old || old+m >= job.Unlimited:
			return service.BadValue(p)
		default:
			m += old
		}
	}
	return u.newLimit(m, old)
}

// limit is the time limit that the job has: its own, or its partition's.
func (u *jobUpdate) limit() job.Minutes {
	if u.job.State != job.Pending {
		return u.job.Times.Limit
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

func (u *jobUpdate) newLimit(m, old job.Minutes) error {
	if u.job.State == job.Pending {
		most := job.Unlimited
		if len(u.request.Partitions) > 0 {
			if p := u.snap.Partition(u.request.Partitions[0]); p != nil && p.MaxTime != 0 {
				most = p.MaxTime
			}
		}
		if m > old && m > most && !u.byOperator() {
			return api.Denied(slurm.TextDenied)
		}
		t := &u.request.Timing
		t.Limit = m
		t.ByPolicy = false
		t.NoTime = false
		t.ByAdmin = u.byOperator()
		u.changed = true
		u.cmd.Limit = &m
		return nil
	}
	if m > old && !u.byOperator() {
		return api.Denied(slurm.TextDenied)
	}
	u.cmd.Limit = &m
	return nil
}

// setEndTime moves the end of a running job: its limit becomes what lies between
// its start and that time, rounded up.
func setEndTime(u *jobUpdate, p api.Pair) error {
	t, err := service.ParseTimePair(p)
	if err != nil {
		return err
	}
	start := u.job.Times.Start
	if !u.job.State.Active() {
		return &api.Error{Kind: api.ErrState, Text: slurm.TextNotRunning}
	}
	if t <= start {
		return service.BadValue(p)
	}
	minutes := (int64(t-start) + 59_999) / 60_000
	if minutes >= int64(job.Unlimited) {
		return service.BadValue(p)
	}
	return u.newLimit(job.Minutes(minutes), u.job.Times.Limit)
}

func setTimeMin(u *jobUpdate, p api.Pair) error {
	m, err := slurm.ParseTimeLimit(p.Value)
	if err != nil {
		return service.BadValue(p)
	}
	if u.job.State != job.Pending {
		return nil // its limit is settled
	}
	if m == job.Unlimited { // what a 0 is read as
		m = 0
	}
	u.request.Timing.MinLimit = m
	u.changed = true
	return nil
}

func setStartTime(u *jobUpdate, p api.Pair) error {
	t, err := service.ParseTimePair(p)
	if t != 0 {
		t = max(t, u.now)
	}
	u.request.Timing.Begin = t
	u.changed = true
	return err
}

func setDeadline(u *jobUpdate, p api.Pair) error {
	t, err := service.ParseTimePair(p)
	if t != 0 && t <= u.now {
		return api.Invalid(slurm.TextTime)
	}
	if u.job.State != job.Pending {
		return err // it has met its deadline, and nothing comes of another one
	}
	if !u.byOperator() {
		return api.Denied(slurm.TextDenied)
	}
	u.request.Timing.Deadline = t
	u.changed = true
	return err
}
