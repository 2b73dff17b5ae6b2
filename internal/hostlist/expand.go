package hostlist

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Expand returns the names of a host list expression in the order written, including duplicates.
// As in Slurm, empty items are skipped, and if a name has several brackets, the last varies
// fastest, followed by the others from left to right.
//
// It returns an error for invalid syntax, for more than Max names or MaxBytes of them, or for a name
// longer than MaxName.
func Expand(expr string) ([]string, error) {
	items, size, err := parseList(expr)
	if err != nil || size.Names == 0 {
		return nil, err
	}
	names := make([]string, 0, size.Names)
	for _, parts := range items {
		names = expandItem(names, parts)
	}
	return names, nil
}

// Size describes the result of Expand.
type Size struct {
	Names int
	Bytes int // an upper bound on the total length of the names
}

// Measure returns the size of an expression without expanding it. It returns the same errors as Expand.
func Measure(expr string) (Size, error) {
	_, size, err := parseList(expr)
	return size, err
}

// parseList returns the parts of each item of an expression, and checks the limits.
func parseList(expr string) (items [][]part, size Size, err error) {
	if len(expr) > MaxBytes+Max {
		return nil, Size{}, fmt.Errorf("host list %s: %w", quoteShort(expr), errTooManyBytes)
	}
	for _, item := range Split(expr) {
		parts, err := parse(item)
		if err == nil {
			err = size.add(parts)
		}
		if err != nil {
			if len(expr) > len(item) {
				err = fmt.Errorf("%s: %w", quoteShort(item), err)
			}
			return nil, Size{}, fmt.Errorf("host list %s: %w", quoteShort(expr), err)
		}
		items = append(items, parts)
	}
	return items, size, nil
}

var errTooManyBytes = fmt.Errorf("the names take more than %d MiB; write several shorter lists", MaxBytes>>20)

// add counts the names of an item, and returns an error if they exceed a limit.
func (s *Size) add(parts []part) error {
	count := int64(1)
	longest := 0
	for _, p := range parts {
		count *= p.count()
		longest += p.maxLen()
		if int64(s.Names)+count > Max {
			return fmt.Errorf("more than %d names; write several shorter lists", Max)
		}
	}
	if longest > MaxName {
		return fmt.Errorf("a name is longer than %d bytes", MaxName)
	}
	s.Names += int(count)
	s.Bytes += int(count) * longest
	if s.Bytes > MaxBytes {
		return errTooManyBytes
	}
	return nil
}

// quoteShort quotes an expression for an error message, truncated to a readable length.
func quoteShort(expr string) string {
	const maxLen = 80
	if len(expr) > maxLen {
		return strconv.Quote(expr[:maxLen]) + "…"
	}
	return strconv.Quote(expr)
}

// Split splits an expression at the separators outside brackets, as in "n[1,3]" and "login1". It omits
// empty items, and does not check the syntax.
func Split(expr string) []string {
	var items []string
	inside := false
	start := 0
	for i := range len(expr) {
		switch c := expr[i]; {
		case c == '[':
			inside = true
		case c == ']':
			inside = false
		case !inside && isSeparator(c):
			if i > start {
				items = append(items, expr[start:i])
			}
			start = i + 1
		}
	}
	if start < len(expr) {
		items = append(items, expr[start:])
	}
	return items
}

// part is a piece of an item: either literal text or the ranges of one bracket.
type part struct {
	text   string
	ranges []span
}

// span is an inclusive range of numbers, zero-padded to width digits.
type span struct {
	lo, hi int64
	width  int
}

// count returns how many names the part expands to, capped at Max+1.
func (p part) count() int64 {
	if p.ranges == nil {
		return 1
	}
	var n int64
	for _, r := range p.ranges {
		n = min(n+min(r.hi-r.lo, Max)+1, Max+1)
	}
	return n
}

// maxLen returns the length of the longest text that the part expands to.
func (p part) maxLen() int {
	n := len(p.text)
	for _, r := range p.ranges {
		n = max(n, len(padded(r.hi, r.width)))
	}
	return n
}

func expandItem(names []string, parts []part) []string {
	var brackets []int
	for i, p := range parts {
		if p.ranges != nil {
			brackets = append(brackets, i)
		}
	}
	if len(brackets) > 0 {
		slices.Reverse(brackets[:len(brackets)-1])
	}
	return appendProduct(names, parts, brackets)
}

// appendProduct appends a name for every combination of the brackets' numbers. brackets holds
// indexes into parts, slowest first; the text of those parts is overwritten.
func appendProduct(names []string, parts []part, brackets []int) []string {
	if len(brackets) == 0 {
		var name strings.Builder
		for _, p := range parts {
			name.WriteString(p.text)
		}
		return append(names, name.String())
	}
	p := &parts[brackets[0]]
	for _, r := range p.ranges {
		for v := r.lo; v <= r.hi; v++ {
			p.text = padded(v, r.width)
			names = appendProduct(names, parts, brackets[1:])
		}
	}
	return names
}

// padded formats v zero-padded to width digits.
func padded(v int64, width int) string {
	s := strconv.FormatInt(v, 10)
	if len(s) < width {
		return strings.Repeat("0", width-len(s)) + s
	}
	return s
}

// parse splits one item into literal text and brackets.
func parse(item string) ([]part, error) {
	var parts []part
	for item != "" {
		at := strings.IndexAny(item, "[]")
		if at < 0 {
			return append(parts, part{text: item}), nil
		}
		if item[at] == ']' {
			return nil, fmt.Errorf("] has no matching [")
		}
		if at > 0 {
			parts = append(parts, part{text: item[:at]})
		}
		item = item[at+1:]
		end := strings.IndexAny(item, "[]")
		if end < 0 {
			return nil, fmt.Errorf("[ has no matching ]")
		}
		if item[end] == '[' {
			return nil, fmt.Errorf("brackets cannot be nested")
		}
		ranges, err := parseRanges(item[:end])
		if err != nil {
			return nil, err
		}
		parts = append(parts, part{ranges: ranges})
		item = item[end+1:]
	}
	return parts, nil
}

// parseRanges parses the content of a bracket, such as 1-3,7,010-012.
func parseRanges(list string) ([]span, error) {
	var ranges []span
	for _, text := range strings.Split(list, ",") {
		low, high, isRange := strings.Cut(text, "-")
		lo, ok := parseNumber(low)
		if !ok {
			return nil, badNumber(low, list)
		}
		hi := lo
		if isRange {
			hi, ok = parseNumber(high)
			if !ok {
				return nil, badNumber(high, list)
			}
		}
		if hi.value < lo.value {
			return nil, fmt.Errorf("the range %s is descending; write the smaller number first", text)
		}
		ranges = append(ranges, span{lo.value, hi.value, lo.width})
	}
	return ranges, nil
}

func badNumber(s, list string) error {
	return fmt.Errorf("%s in [%s] is not a number of 1 to %d digits", quoteShort(s), list, maxDigits)
}
