package measure

import "slices"

// PredictedWait is the range that was predicted for a wait, and the actual wait, in seconds.
type PredictedWait struct{ Min, Max, Actual int64 }

// Coverage describes how often waits were in their predicted ranges, and how wide those were.
type Coverage struct {
	Jobs   int     `json:"jobs"`                // number of predictions
	Within float64 `json:"in_range_share"`      // fraction of Jobs that started in the range
	Later  float64 `json:"started_later_share"` // fraction of Jobs that started after it
	// MedianRatio is the median of Max / Min, where less than a minute counts as one.
	MedianRatio float64 `json:"median_ratio"`
}

// SummarizeRanges computes the coverage of predictions. A range includes its ends.
func SummarizeRanges(waits []PredictedWait) Coverage {
	if len(waits) == 0 {
		return Coverage{}
	}
	var within, later float64
	var ratios []float64
	for _, w := range waits {
		switch {
		case w.Actual > w.Max:
			later++
		case w.Actual >= w.Min:
			within++
		}
		ratios = append(ratios, float64(max(60, w.Max))/float64(max(60, w.Min)))
	}
	slices.Sort(ratios)
	n := len(waits)
	return Coverage{Jobs: n, Within: within / float64(n), Later: later / float64(n), MedianRatio: ratios[(n-1)/2]}
}
