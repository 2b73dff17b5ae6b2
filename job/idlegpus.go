package job

import (
	"fmt"
	"slices"
	"time"

	"muster/internal/english"
)

// IdleTimes holds, for each of some idle GPUs, the seconds for which its job has not used it. The GPU's node counts
// them, and leaves out the time in which the job was suspended or the GPU was not measured.
type IdleTimes []uint32

// AtLeast summarizes the GPUs that have been idle for at least the given time.
func (t IdleTimes) AtLeast(seconds uint32) IdleGPUs {
	long := slices.DeleteFunc(slices.Clone(t), func(s uint32) bool { return s < seconds })
	if len(long) == 0 {
		return IdleGPUs{}
	}
	return IdleGPUs{Count: uint32(len(long)), ShortestSeconds: slices.Min(long), LongestSeconds: slices.Max(long)}
}

// IdleGPUs summarizes IdleTimes. The zero value stands for no GPU.
type IdleGPUs struct {
	Count           uint32 `wire:"1,since=2"`
	ShortestSeconds uint32 `wire:"2,since=2"`
	LongestSeconds  uint32 `wire:"3,since=2"`
}

// Describe returns a phrase such as "has not used 3 of its 8 GPUs for 42 minutes", for a job that holds total GPUs.
func (g IdleGPUs) Describe(total uint64) string {
	which := fmt.Sprintf("%d of its %d GPUs", g.Count, total)
	switch {
	case total == 1:
		which = "its GPU"
	case uint64(g.Count) == total:
		which = fmt.Sprintf("any of its %d GPUs", total)
	}
	text := fmt.Sprintf("has not used %s for %s", which, describeIdleTime(g.ShortestSeconds))
	if g.LongestSeconds-g.ShortestSeconds >= 60 {
		text += " (one of them for " + describeIdleTime(g.LongestSeconds) + ")"
	}
	return text
}

// describeIdleTime rounds down to minutes, as in "2 hours 5 minutes".
func describeIdleTime(seconds uint32) string {
	d := time.Duration(seconds) * time.Second
	hours, minutes := int(d/time.Hour), int(d%time.Hour/time.Minute)
	switch {
	case hours == 0:
		return english.Count(minutes, "minute")
	case minutes == 0:
		return english.Count(hours, "hour")
	}
	return english.Count(hours, "hour") + " " + english.Count(minutes, "minute")
}

// IdleStage says which GPUs of an attempt have been reported as idle for [policy] idle_gpu_notice.
type IdleStage uint8

// Stages, in ascending order of waste. The values are persisted.
const (
	NeverIdle    IdleStage = iota // since version 2
	NoLongerIdle                  // since version 2
	PartlyIdle                    // since version 2
	WhollyIdle                    // since version 2
)

// IsExpectedToUseGPUs reports whether idle GPUs are a waste that the job's owner can end. That is not so for a job that
// cannot work now, for the replica of a service, which waits for requests, or for a health test.
func (j *Job) IsExpectedToUseGPUs() bool {
	isReplica := j.Request.Endpoint != nil && j.Request.Endpoint.Service != 0
	return j.IsUndisturbed() && j.Alloc.GPUs() > 0 && !isReplica && j.Request.HealthTest == nil
}
