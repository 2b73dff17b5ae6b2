package measure

import "slices"

// Accuracy describes how well start times were predicted. Errors are absolute and in seconds.
type Accuracy struct {
	Jobs        int     `json:"jobs"`                // number of predictions
	Later       float64 `json:"started_later_share"` // fraction of Jobs that started later than predicted
	MedianError int64   `json:"median_error_seconds"`
	P90Error    int64   `json:"p90_error_seconds"`
}

// SummarizeErrors computes the accuracy of predictions from their errors: the actual start minus
// the predicted one, in seconds. Percentiles use the nearest rank.
func SummarizeErrors(errors []int64) Accuracy {
	if len(errors) == 0 {
		return Accuracy{}
	}
	later := 0
	absolute := make([]int64, len(errors))
	for i, e := range errors {
		if e > 0 {
			later++
		}
		absolute[i] = max(e, -e)
	}
	slices.Sort(absolute)
	return Accuracy{
		Jobs:        len(errors),
		Later:       float64(later) / float64(len(errors)),
		MedianError: percentile(absolute, 50),
		P90Error:    percentile(absolute, 90),
	}
}

// percentile returns the smallest element that is at least as large as p percent of sorted.
func percentile(sorted []int64, p int) int64 {
	return sorted[(len(sorted)*p+99)/100-1]
}
