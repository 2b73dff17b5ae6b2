package slurm

import (
	"strconv"

	"muster/internal/bitset"
)

// FormatTasks formats array indexes as squeue does. It is like FormatIndices, but writes a long,
// evenly spaced list as first-last:step.
func FormatTasks(s *bitset.Set) string {
	first := s.Next(0)
	last := s.Max()
	if first < 0 || last-first <= 10 || s.Len() <= 5 {
		return FormatIndices(s)
	}
	step := s.Next(first+1) - first
	if step == 1 {
		return FormatIndices(s)
	}
	for i := first; i < last; i += step {
		if s.Next(i+1) != i+step {
			return FormatIndices(s)
		}
	}
	return strconv.Itoa(first) + "-" + strconv.Itoa(last) + ":" + strconv.Itoa(step)
}

// FormatIndices formats a set as a Slurm index list, such as 1-3,5.
func FormatIndices(s *bitset.Set) string {
	var dst []byte
	for i := s.Next(0); i >= 0; {
		end := s.NextGap(i) - 1
		if len(dst) > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(dst, int64(i), 10)
		if end > i {
			dst = strconv.AppendInt(append(dst, '-'), int64(end), 10)
		}
		i = s.Next(end + 1)
	}
	return string(dst)
}
