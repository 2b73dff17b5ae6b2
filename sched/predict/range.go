package predict

import (
	"math/big"

	"muster/job"
)

// spread is the factor by which a range extends beyond the estimates at its ends. The errors of
// predicted waits are proportional to the waits; docs/performance.md has the measurements.
const spread = 2

// roundWaits are the ends that a range may have. Whole weeks follow.
var roundWaits = [...]job.Time{
	0, minute, 2 * minute, 5 * minute, 10 * minute, 15 * minute, 20 * minute, 30 * minute, 45 * minute,
	hour, 2 * hour, 3 * hour, 4 * hour, 6 * hour, 8 * hour, 12 * hour, 18 * hour,
	day, 2 * day, 3 * day, 4 * day, 5 * day, week, 10 * day, 2 * week,
}

// waitRange combines the waits that follow from predicted run times and from time limits. certain is
// the part of both that does not depend on other jobs, and is not rounded.
//
// Predictions give the lower end. The upper end comes from the geometric mean of the two, so that the
// range is wider the more the jobs ahead can outlive their predictions.
func waitRange(certain, byHistory, byLimits job.Time) job.WaitRange {
	long := max(0, byLimits-certain)
	short := min(long, max(0, byHistory-certain))
	low, _ := roundWait(certain + short/spread)
	_, high := roundWait(certain + spread*geometricMean(max(short, minute), long))
	if certain >= minute {
		low = max(low, certain)
		if long < minute { // no other job is in the way
			high = low
		}
	}
	return job.WaitRange{Min: low, Max: max(high, minute)}
}

func geometricMean(a, b job.Time) job.Time {
	product := new(big.Int).Mul(big.NewInt(int64(a)), big.NewInt(int64(b)))
	return job.Time(product.Sqrt(product).Int64())
}

// roundWait returns the nearest round waits that are at most and at least wait.
func roundWait(wait job.Time) (down, up job.Time) {
	for _, round := range roundWaits {
		if round <= wait {
			down = round
		}
		if round >= wait {
			return down, round
		}
	}
	return wait / week * week, (wait + week - 1) / week * week
}
