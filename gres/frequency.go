package gres

import (
	"slices"
	"strconv"
	"strings"
)

// ValidFrequency reports whether text is a valid --gpu-freq value:
// [type=]value[,type=value][,verbose] (sbatch(1)).
func ValidFrequency(text string) bool {
	for item := range strings.SplitSeq(strings.ToLower(text), ",") {
		kind, frequency, hasType := strings.Cut(item, "=")
		if !hasType {
			frequency = item
		}
		_, err := strconv.ParseUint(frequency, 10, 31)
		isValidType := !hasType || kind == "memory" || kind == "graphics"
		isValidValue := err == nil || item == "verbose" || slices.Contains([]string{"low", "medium", "highm1", "high"}, frequency)
		if !isValidType || !isValidValue {
			return false
		}
	}
	return true
}
