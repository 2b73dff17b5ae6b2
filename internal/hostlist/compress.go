package hostlist

import (
	"slices"
	"strconv"
	"strings"
)

// Compress formats names as a host list expression, as Slurm prints node lists. It keeps the order
// and merges consecutive numbers. Only the trailing digits of a name are merged: row1_n1 and
// row1_n2 become row1_n[1-2]. Expand inverts it.
func Compress(names []string) string {
	var b strings.Builder
	for i := 0; i < len(names); {
		if b.Len() > 0 {
			b.WriteByte(',')
		}
		prefix, first, ok := cutNumber(names[i])
		if !ok {
			b.WriteString(names[i])
			i++
			continue
		}
		i = writeGroup(&b, names, i, prefix, first)
	}
	return b.String()
}

// writeGroup writes the run of names starting at i that share a prefix, and returns the index
// after it.
func writeGroup(b *strings.Builder, names []string, i int, prefix string, first number) int {
	var spans []span
	for next, ok := first, true; ok; {
		spans = appendNumber(spans, next)
		i++
		if i == len(names) {
			break
		}
		var p string
		p, next, ok = cutNumber(names[i])
		ok = ok && p == prefix
	}
	b.WriteString(prefix)
	if len(spans) == 1 && spans[0].lo == spans[0].hi {
		b.WriteString(padded(spans[0].lo, spans[0].width))
		return i
	}
	b.WriteByte('[')
	for k, s := range spans {
		if k > 0 {
			b.WriteByte(',')
		}
		b.WriteString(padded(s.lo, s.width))
		if s.hi > s.lo {
			b.WriteByte('-')
			b.WriteString(padded(s.hi, s.width))
		}
	}
	b.WriteByte(']')
	return i
}

// appendNumber extends the last span if n follows it and has compatible padding (n9, n10 but not
// n9, n010). Otherwise it starts a new span.
func appendNumber(spans []span, n number) []span {
	if k := len(spans) - 1; k >= 0 {
		s := &spans[k]
		var buf [maxDigits]byte // padded would allocate for every name
		digits := len(strconv.AppendInt(buf[:0], n.value, 10))
		if n.value == s.hi+1 && max(digits, s.width) == n.width {
			s.hi = n.value
			return spans
		}
	}
	return append(spans, span{n.value, n.value, n.width})
}

// cutNumber splits a name into a prefix and its trailing number. ok is false if the name has no
// trailing digits or more than maxDigits.
func cutNumber(name string) (prefix string, n number, ok bool) {
	at := len(name)
	for at > 0 && isDigit(name[at-1]) {
		at--
	}
	n, ok = parseNumber(name[at:])
	return name[:at], n, ok
}

// Sort sorts names in natural order: n2 before n10, and row2_n1 before row10_n1.
func Sort(names []string) { slices.SortFunc(names, Compare) }

// Compare compares names with each run of digits taken as a number. Names that differ only in
// leading zeros are compared as strings.
func Compare(a, b string) int {
	x, y := a, b
	for x != "" && y != "" {
		if isDigit(x[0]) && isDigit(y[0]) {
			p := countDigits(x)
			q := countDigits(y)
			if c := compareDigits(x[:p], y[:q]); c != 0 {
				return c
			}
			x = x[p:]
			y = y[q:]
			continue
		}
		if x[0] != y[0] {
			return int(x[0]) - int(y[0])
		}
		x = x[1:]
		y = y[1:]
	}
	if c := len(x) - len(y); c != 0 {
		return c
	}
	return strings.Compare(a, b)
}

func countDigits(s string) int {
	n := 0
	for n < len(s) && isDigit(s[n]) {
		n++
	}
	return n
}

func compareDigits(a, b string) int {
	a = strings.TrimLeft(a, "0")
	b = strings.TrimLeft(b, "0")
	if c := len(a) - len(b); c != 0 {
		return c
	}
	return strings.Compare(a, b)
}
