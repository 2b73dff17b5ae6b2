package rollup

import (
	"math/bits"

	"muster/accounting"
	"muster/job"
)

// energy is an attempt's energy consumption. Only the total is known, so it is spread evenly over
// the run time, or over one second if that is shorter.
type energy struct {
	joules   uint64
	from, to int64 // Unix seconds
}

func newEnergy(j *job.Job, from, to int64) energy {
	if j.Alloc.Joules == 0 {
		return energy{}
	}
	return energy{j.Alloc.Joules, from, max(to, from+1)}
}

// add adds the share of the given seconds to l. The shares of all seconds add up to exactly the
// total.
func (e energy) add(l *accounting.TRESList, from int64, seconds uint64) {
	before := uint64(max(from, e.from) - e.from)
	addTRES(l, accounting.Energy, e.consumedBy(before+seconds)-e.consumedBy(before))
}

// consumedBy returns the energy consumed in the first seconds of the run.
func (e energy) consumedBy(seconds uint64) uint64 {
	length := uint64(e.to - e.from)
	hi, lo := bits.Mul64(e.joules, min(seconds, length))
	n, _ := bits.Div64(hi, lo, length)
	return n
}
