package conf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// exitCodes is a set of exit codes from 1 to 255, written as 99, [85, 99] or "1-9,18". It is stored
// in the last form.
type exitCodes string

func (e *exitCodes) set(v any) error {
	items, isList := v.([]any)
	if !isList {
		items = []any{v}
	}
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = fmt.Sprint(item)
	}
	*e = exitCodes(strings.Join(texts, ","))
	if _, ok := e.expand(); !ok {
		return fmt.Errorf(`want exit codes from 1 to 255, such as 99 or "1-9,18", got %s`, describe(v))
	}
	return nil
}

// expand returns the codes in ascending order, or false if e is malformed.
func (e exitCodes) expand() (codes []uint32, ok bool) {
	if e == "" {
		return nil, true
	}
	for item := range strings.SplitSeq(string(e), ",") {
		from, to, isRange := strings.Cut(strings.TrimSpace(item), "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 8)
		last, lastErr := strconv.ParseUint(to, 10, 8)
		if firstErr != nil || lastErr != nil || first == 0 || last < first {
			return nil, false
		}
		for code := first; code <= last; code++ {
			codes = append(codes, uint32(code))
		}
	}
	slices.Sort(codes)
	return slices.Compact(codes), true
}
