package nodetest

import (
	"math"
	"slices"

	v1 "muster/api/v1"
)

const (
	// madToSigma scales the median absolute deviation of normally distributed values to their
	// standard deviation.
	madToSigma = 1.4826
	// outlierSigmas is the cutoff for the modified z-score (Iglewicz and Hoaglin, "How to Detect and
	// Handle Outliers", 1993).
	outlierSigmas = 3.5
)

// Baseline summarizes the measurements of one test on several nodes.
type Baseline struct {
	v1.NodeTestBaseline
	upperQuartile float64
}

// newBaseline returns the baseline of values, which must not be empty. An outlier must also be
// below the median by the fraction tolerance, because identical nodes can have a MAD near zero.
//
// Of two middle values, the median is the higher and the MAD the lower. The healthy nodes then set
// the baseline even if half of the nodes are slow.
func newBaseline(values []float64, tolerance float64) *Baseline {
	sorted := slices.Sorted(slices.Values(values))
	b := &Baseline{upperQuartile: sorted[3*len(sorted)/4]}
	b.Median = sorted[len(sorted)/2]
	var deviations []float64
	for _, v := range sorted {
		deviations = append(deviations, math.Abs(v-b.Median))
	}
	slices.Sort(deviations)
	b.MAD = round(deviations[(len(deviations)-1)/2])
	b.Threshold = round(max(0, b.Median-max(outlierSigmas*madToSigma*b.MAD, tolerance*b.Median)))
	return b
}

// round rounds to the precision of a measurement.
func round(v float64) float64 { return math.Round(v*1000) / 1000 }
