package gres

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// maxItems limits the length of a GRES list, which bounds the cost of hostile input.
const maxItems = 256

// ErrorText is Slurm's message for a GRES list that is malformed or names an unknown GRES.
const ErrorText = "Invalid generic resource (gres) specification"

// SpecError reports an invalid GRES list.
type SpecError struct{ Text, Reason string }

// Error starts with Slurm's text for the same error.
func (e *SpecError) Error() string {
	return fmt.Sprintf("%s: %q: %s", ErrorText, e.Text, e.Reason)
}

// ParseSpec parses a --gres value (sbatch(1)): comma-separated items of the form name, name:count,
// name:type or name:type:count. A count defaults to 1 and may have a suffix (see
// ParseCount). "" and "none" yield an empty list. If a name and type repeat, the last item wins. Errors
// are of type *SpecError.
func ParseSpec(text string) (Spec, error) { return parseSpec(text, "") }

// ParseCounts parses the value of an option for one named GRES, such as --gpus. Each item is
// count, type or type:count.
func ParseCounts(name, text string) (Spec, error) { return parseSpec(text, name) }

func parseSpec(text, name string) (Spec, error) {
	var out Spec
	if text == "" || strings.EqualFold(text, "none") {
		return nil, nil
	}
	classes := strings.SplitN(text, ",", maxItems+1)
	if len(classes) > maxItems {
		return nil, &SpecError{text[:32] + "…", fmt.Sprintf("more than %d items", maxItems)}
	}
	for _, p := range classes {
		it, problem := parseItem(p, name)
		if problem != "" {
			return nil, &SpecError{p, problem}
		}
		same := func(o Item) bool { return o.Name == it.Name && o.Type == it.Type }
		if i := slices.IndexFunc(out, same); i >= 0 {
			out[i] = it
		} else {
			out = append(out, it)
		}
	}
	return out, nil
}

// Validate returns a *SpecError if s is not a list that ParseSpec could return.
func (s Spec) Validate() error {
	if len(s) > maxItems {
		return &SpecError{"…", fmt.Sprintf("more than %d items", maxItems)}
	}
	for i, it := range s {
		same := func(o Item) bool { return o.Name == it.Name && o.Type == it.Type }
		switch {
		case !isValidName(it.Name), it.Type != "" && !isValidName(it.Type):
			return &SpecError{fmt.Sprintf("%.64s:%.64s", it.Name, it.Type), "invalid name or type"}
		case it.Count > math.MaxInt64:
			return &SpecError{it.Name, "the count is too large"}
		case slices.ContainsFunc(s[:i], same):
			return &SpecError{it.Name, "listed twice"}
		}
	}
	return nil
}

// parseItem parses one item and returns a description of any syntax error. If name is not empty,
// text does not contain a name.
func parseItem(text, name string) (Item, string) {
	text = strings.TrimPrefix(text, "gres/") // --tres-per-task=gres/gpu:1
	fields := strings.Split(text, ":")
	it := Item{Name: name, Count: 1}
	if name == "" {
		it.Name = fields[0]
		fields = fields[1:]
	}
	if !isValidName(it.Name) {
		return it, "a name may contain only letters, digits, _, - and ., and must not start with - or ."
	}
	if len(fields) > 2 {
		return it, "expected name:type:count"
	}
	for i, f := range fields {
		last := i == len(fields)-1
		if n, ok := ParseCountOf(it.Name, f); ok && last {
			it.Count = n
			continue
		}
		if i > 0 {
			return it, fmt.Sprintf("invalid count %q", f)
		}
		if !isValidName(f) {
			return it, fmt.Sprintf("%q is neither a type nor a count", f)
		}
		it.Type = f
	}
	return it, ""
}

// ParseCount parses a GRES count such as 8 or 400G. As in Slurm, the suffixes K, M, G, T and P, or KiB to PiB, are
// powers of 1024, KB to PB are powers of 1000, and case does not matter. It returns false for any other text, and
// for a count above math.MaxInt64.
func ParseCount(text string) (uint64, bool) {
	suffix := strings.TrimLeft(text, "0123456789")
	n, err := strconv.ParseUint(strings.TrimSuffix(text, suffix), 10, 63)
	unit := countUnit(strings.ToLower(suffix))
	if err != nil || unit == 0 || n > math.MaxInt64/unit {
		return 0, false
	}
	return n * unit, true
}

// countUnit returns the multiplier of a suffix in lower case, or 0 if it is unknown.
func countUnit(suffix string) uint64 {
	if suffix == "" {
		return 1
	}
	binary, decimal := uint64(1), uint64(1)
	for _, prefix := range []string{"k", "m", "g", "t", "p"} {
		binary *= 1024
		decimal *= 1000
		switch suffix {
		case prefix, prefix + "ib":
			return binary
		case prefix + "b":
			return decimal
		}
	}
	return 0
}

// ParseCountOf is ParseCount for the last field of an item of the named GRES, which may also be a type: hugepages:1GB
// is one page of that size.
func ParseCountOf(name, field string) (uint64, bool) {
	if name == HugePages && strings.HasSuffix(strings.ToUpper(field), "B") {
		return 0, false
	}
	return ParseCount(field)
}

// isValidName reports whether s is a valid GRES name or type.
func isValidName(s string) bool {
	if s == "" || len(s) > 64 || s[0] == '-' || s[0] == '.' {
		return false
	}
	for _, c := range []byte(s) {
		isLetter := c|0x20 >= 'a' && c|0x20 <= 'z'
		isDigit := c >= '0' && c <= '9'
		if isLetter || isDigit || strings.IndexByte("_-.", c) >= 0 {
			continue
		}
		return false
	}
	return true
}

// String formats the list in --gres syntax, without count suffixes.
func (s Spec) String() string {
	var b []byte
	for i, it := range s {
		if i > 0 {
			b = append(b, ',')
		}
		b = it.append(b)
	}
	return string(b)
}

// String formats the item as name:type:count or name:count.
func (it Item) String() string { return string(it.append(nil)) }

func (it Item) append(b []byte) []byte {
	b = append(b, it.Name...)
	if it.Type != "" {
		b = append(append(b, ':'), it.Type...)
	}
	return strconv.AppendUint(append(b, ':'), it.Count, 10)
}

// Add returns the sum of two lists, combining items of the same name and type. It returns false if
// a count would overflow an int64.
func (s Spec) Add(t Spec) (Spec, bool) {
	out := slices.Clone(s)
	for _, it := range t {
		var ok bool
		out, ok = out.add(it)
		if !ok {
			return nil, false
		}
	}
	return out, true
}

func (s Spec) add(it Item) (Spec, bool) {
	for i := range s {
		if s[i].Name == it.Name && s[i].Type == it.Type {
			if s[i].Count > math.MaxInt64-it.Count {
				return s, false
			}
			s[i].Count += it.Count
			return s, true
		}
	}
	return append(s, it), true
}

// Count returns the total count of the named GRES over all types.
func (s Spec) Count(name string) uint64 {
	var n uint64
	for _, it := range s {
		if it.Name == name {
			n += it.Count
		}
	}
	return n
}

// With adds count to the item with the given name and type, or appends one. Like append, it may modify s.
func (s Spec) With(name, typ string, count uint64) Spec {
	for i := range s {
		if s[i].Name == name && s[i].Type == typ {
			s[i].Count += count
			return s
		}
	}
	return append(s, Item{Name: name, Type: typ, Count: count})
}

// CutNoConsume removes the field no_consume from a node's GRES declaration, such as
// bandwidth:lustre:no_consume:4G (slurm.conf(5), Gres), and reports whether it was present.
func CutNoConsume(text string) (rest string, found bool) {
	fields := strings.Split(text, ":")
	at := slices.IndexFunc(fields, func(f string) bool { return strings.EqualFold(f, "no_consume") })
	if at < 1 {
		return text, false
	}
	return strings.Join(slices.Delete(fields, at, at+1), ":"), true
}
