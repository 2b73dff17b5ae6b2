package conf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// parseExitCodes parses exit codes from 1 to 255, written as 99, [85, 99] or "1-9,18", into ascending order.
func parseExitCodes(v any) ([]uint32, error) {
	var items []string
	for _, item := range asList(v) {
		items = append(items, strings.Split(fmt.Sprint(item), ",")...)
	}
	if slices.Equal(items, []string{""}) {
		return nil, nil
	}
	var codes []uint32
	for _, item := range items {
		from, to, isRange := strings.Cut(strings.TrimSpace(item), "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 8)
		last, lastErr := strconv.ParseUint(to, 10, 8)
		if firstErr != nil || lastErr != nil || first == 0 || last < first {
			return nil, fmt.Errorf(`want exit codes from 1 to 255, such as 99 or "1-9,18", got %s`, describe(v))
		}
		for code := first; code <= last; code++ {
			codes = append(codes, uint32(code))
		}
	}
	slices.Sort(codes)
	return slices.Compact(codes), nil
}
