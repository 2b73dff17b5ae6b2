package gres

import (
	"strconv"
	"strings"

	"muster/internal/bitset"
)

// maxIndex is the exclusive upper bound on device numbers.
const maxIndex = 4096

// FormatIndex formats device numbers as Slurm does after "IDX:", such as 0-1,3. The empty set is
// "N/A".
func FormatIndex(s *bitset.Set) string {
	if s.Empty() {
		return "N/A"
	}
	var b []byte
	for i := s.Next(0); i >= 0; {
		end := i
		for s.Has(end + 1) {
			end++
		}
		if len(b) > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, int64(i), 10)
		if end > i {
			b = strconv.AppendInt(append(b, '-'), int64(end), 10)
		}
		i = s.Next(end + 1)
	}
	return string(b)
}

// ParseCPUList parses a list such as 0-23,48-71. It returns nil if the text is not a list of numbers below 16,384.
func ParseCPUList(text string) *bitset.Set {
	out := &bitset.Set{}
	for part := range strings.SplitSeq(text, ",") {
		lo, hi, ranged := strings.Cut(part, "-")
		if !ranged {
			hi = lo
		}
		a, err1 := strconv.ParseUint(lo, 10, 14)
		b, err2 := strconv.ParseUint(hi, 10, 14)
		if err1 != nil || err2 != nil || a > b {
			return nil
		}
		out.AddRange(int(a), int(b)+1)
	}
	return out
}
