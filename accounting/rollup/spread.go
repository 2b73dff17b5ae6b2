package rollup

import (
	"math/bits"

	"muster/accounting"
	"muster/job"
)

// spread is an interval, in Unix seconds, over which totals are distributed evenly. It is not empty.
type spread struct{ from, to int64 }

// share returns the part of total that falls in the given seconds. The shares of all seconds add up to
// exactly the total.
func (s spread) share(total uint64, from int64, seconds uint64) uint64 {
	length := uint64(s.to - s.from)
	before := uint64(max(from, s.from) - s.from)
	return scale(total, before+seconds, length) - scale(total, before, length)
}

// scale returns n × part/whole, and n if part is not less than whole.
func scale(n, part, whole uint64) uint64 {
	if part >= whole {
		return n
	}
	hi, lo := bits.Mul64(n, part)
	quotient, _ := bits.Div64(hi, lo, whole)
	return quotient
}

// Holding is what a period is charged for. As in Slurm, that excludes the CPUs while it is suspended. Only the total of
// that time is known, so it is spread evenly.
type Holding struct {
	tres      accounting.TRESList
	suspended uint64 // CPU-seconds
	period    spread
}

// NewHolding returns the holding of a period.
func NewHolding(p *job.Period) Holding {
	from, to := p.Held()
	return Holding{accounting.TRESOf(&p.Allocated), uint64(p.Suspended) * uint64(p.Allocated.CPUs), spread{from, to}}
}

// Add adds to l the resource-seconds of some seconds of the period, which begin at a Unix time or else with the period.
func (h Holding) Add(l *accounting.TRESList, from int64, seconds uint64) {
	addAll(l, h.tres, seconds)
	addTRES(l, "cpu", -h.period.share(h.suspended, from, seconds))
}

// energy is an attempt's energy consumption. Only the total is known, so it is spread evenly over
// the run time, or over one second if that is shorter.
type energy struct {
	joules uint64
	spread
}

func newEnergy(p *job.Period) energy {
	from, to := p.Held()
	if p.Allocated.Joules == 0 {
		return energy{}
	}
	return energy{p.Allocated.Joules, spread{from, max(to, from+1)}}
}

// add adds the share of the given seconds to l.
func (e energy) add(l *accounting.TRESList, from int64, seconds uint64) {
	addTRES(l, accounting.Energy, e.share(e.joules, from, seconds))
}

// gpuPhase is a part of an attempt, in which its use of GPUs counts as constant.
type gpuPhase struct {
	total GPUTime
	spread
}

// during returns the share of the given seconds.
func (p gpuPhase) during(from int64, seconds uint64) GPUTime {
	return GPUTime{
		Measured: p.share(p.total.Measured, from, seconds),
		Used:     p.share(p.total.Used, from, seconds),
		Idle:     p.share(p.total.Idle, from, seconds),
	}
}

// gpuPhases distributes the GPU summary u, which may be nil, over period p of j. The time of the
// GPUs that are still idle lies at the end. When the rest occurred is not known, so it is spread evenly over
// the remaining measured time.
func gpuPhases(j *job.Job, p *job.Period, u *job.GPUUsage) []gpuPhase {
	from, to := p.Held()
	if u == nil || u.GPUs == 0 || from == 0 || p.Status == job.StatusResized { // the last record covers all sizes
		return nil
	}
	seconds := func(ms uint64) uint64 { return (ms + 500) / 1000 }
	all := GPUTime{Measured: seconds(u.MeasuredMS), Used: seconds(u.UsedMS), Idle: seconds(u.IdleMS)}
	from = max(j.Times.Start.Unix(), min(from, to-int64(all.Measured/uint64(u.GPUs)))) // it may reach back beyond a resize
	to = max(to, from+1)
	stillIdle := seconds(u.StillIdleMS)
	idleFrom := to - int64(stillIdle/uint64(max(u.StillIdleGPUs, 1)))
	if idleFrom <= from || idleFrom == to {
		return []gpuPhase{{all, spread{from, to}}}
	}
	last := GPUTime{Measured: max(stillIdle, scale(all.Measured, uint64(to-idleFrom), uint64(to-from)))}
	last.Used = scale(all.Used, last.Measured-stillIdle, all.Measured-stillIdle)
	last.Idle = stillIdle + scale(all.Idle-stillIdle, last.Measured-stillIdle, all.Measured-stillIdle)
	first := GPUTime{Measured: all.Measured - last.Measured, Used: all.Used - last.Used, Idle: all.Idle - last.Idle}
	return []gpuPhase{{first, spread{from, idleFrom}}, {last, spread{idleFrom, to}}}
}
