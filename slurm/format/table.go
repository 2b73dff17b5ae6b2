// Package format renders jobs, steps, nodes, partitions and reservations as text, byte for byte
// like Slurm's commands.
//
// squeue and sinfo describe their output with a Table of Field values, parsed from -o by
// ParseLetterFormat or from -O by ParseNameFormat. sacct and sstat use an AcctTable. The Append
// functions, such as AppendJob, produce the Key=value records of scontrol show. Files are named
// after the command that they serve; to add a column, add it to that command's field list.
package format

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/job"
	"muster/slurm"
)

// Context holds the settings, other than the record itself, that affect formatting.
type Context struct {
	Now     job.Time // elapsed times are measured up to this time
	Times   *slurm.TimeFormat
	Unit    slurm.Unit // for memory sizes: slurm.AutoExact, or slurm.KeepUnit for --noconvert
	Cluster string
	Expand  bool // expand the patterns in file names
}

// Field is one column that a listing can show for records of type R.
type Field[R any] struct {
	Name           string // for -O; case-insensitive
	Letter         byte   // for -o; 0 if there is none
	Header         string
	Overflow       bool   // a right-aligned value may exceed the column width
	HeaderOverflow bool   // a right-aligned header may exceed the column width
	KeepStar       bool   // a trailing * survives truncation
	Hidden         bool   // a legacy name or an extension, which --helpformat omits
	Needs          uint32 // optional record parts that the field reads
	Note           string // how the field differs from Slurm's; "" if it does not

	// ForceTruncate, if set, reports whether to truncate the value for r despite Overflow.
	ForceTruncate func(r *R) bool
	// Text appends the field's value for r.
	Text func(dst []byte, x *Context, r *R) []byte
}

// Column is one field of a format, or literal text.
type Column[R any] struct {
	Field  *Field[R] // nil if the column is only Suffix
	Width  int       // 0 means no padding or truncation
	Right  bool
	Suffix string // literal text after the value
}

// Table is a parsed output format.
type Table[R any] struct {
	Columns []Column[R]
	Unknown []string // letters or names that matched no field
}

// Needs returns the optional record parts that the table's columns read.
func (t *Table[R]) Needs() (n uint32) {
	for i := range t.Columns {
		if f := t.Columns[i].Field; f != nil {
			n |= f.Needs
		}
	}
	return n
}

// AppendHeader appends the header line, including the newline.
func (t *Table[R]) AppendHeader(dst []byte) []byte {
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Field != nil {
			start := len(dst)
			dst = append(dst, c.Field.Header...)
			dst = fit(dst, start, c.Width, c.Right, c.Field.HeaderOverflow)
		}
		dst = append(dst, c.Suffix...)
	}
	return append(dst, '\n')
}

// AppendRow appends the line for one record, including the newline.
func (t *Table[R]) AppendRow(dst []byte, x *Context, r *R) []byte {
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Field != nil {
			start := len(dst)
			dst = c.Field.Text(dst, x, r)
			replaceNewlines(dst[start:])
			tooNarrowForNull := !c.Right && 0 < c.Width && c.Width < len(null)
			if tooNarrowForNull && string(dst[start:]) == null {
				dst = dst[:start] // glibc's printf prints nothing if "(null)" does not fit
			}
			starred := c.Field.KeepStar && len(dst) > start && dst[len(dst)-1] == '*'
			dst = fit(dst, start, c.Width, c.Right, c.Field.Overflow && (c.Field.ForceTruncate == nil || !c.Field.ForceTruncate(r)))
			if starred && c.Width > 0 && len(dst) == start+c.Width {
				keepStar(dst[start:])
			}
		}
		dst = append(dst, c.Suffix...)
	}
	return append(dst, '\n')
}

// replaceNewlines replaces the newlines in text with spaces. Users' comments and command lines may
// contain newlines, and the text after one would look like a separate record.
func replaceNewlines(text []byte) {
	for i := bytes.IndexByte(text, '\n'); i >= 0; i = bytes.IndexByte(text, '\n') {
		text[i] = ' '
		text = text[i+1:]
	}
}

// fit truncates or pads dst[start:] to width, counting bytes as Slurm does. Truncation keeps the
// first bytes. A right-aligned value is not truncated if overflow is set.
func fit(dst []byte, start, width int, right, overflow bool) []byte {
	if width <= 0 {
		return dst
	}
	n := len(dst) - start
	switch {
	case n > width && !(right && overflow):
		return dst[:start+width]
	case n >= width:
		return dst
	}
	for range width - n {
		dst = append(dst, ' ')
	}
	if right {
		copy(dst[start+width-n:], dst[start:start+n])
		for i := start; i < start+width-n; i++ {
			dst[i] = ' '
		}
	}
	return dst
}

// keepStar restores a trailing * that was truncated. Slurm marks the default partition no matter
// how narrow the column is.
func keepStar(text []byte) {
	if !bytes.Contains(text, []byte{'*'}) {
		text[len(text)-1] = '*'
	}
}

// maxWidth is the maximum column width. It limits the memory that a format can consume.
const maxWidth = 1 << 16

// ParseLetterFormat parses a -o format, which consists of literal text and %[.][width]letter
// specifiers. "%all" selects all letters, separated by bars. A specifier with an unknown letter is
// printed literally in every row, and the letter is listed in Unknown.
func ParseLetterFormat[R any](format string, fields []Field[R]) Table[R] {
	if strings.EqualFold(format, "%all") {
		return allLetters(fields)
	}
	var t Table[R]
	before, rest, found := strings.Cut(format, "%")
	if before != "" {
		t.Columns = append(t.Columns, Column[R]{Suffix: before})
	}
	for found {
		var token string
		token, rest, found = strings.Cut(rest, "%")
		if token == "" {
			continue
		}
		c, letter := parseLetterColumn[R](token)
		c.Field = fieldByLetter(fields, letter)
		if c.Field == nil {
			c = Column[R]{Suffix: "%" + token}
			t.Unknown = append(t.Unknown, string(letter))
		}
		t.Columns = append(t.Columns, c)
	}
	return t
}

// parseLetterColumn parses [.][width]letter and the literal text after it.
func parseLetterColumn[R any](token string) (c Column[R], letter byte) {
	i := 0
	if token[i] == '.' {
		c.Right = true
		i++
	}
	for ; i < len(token) && token[i] >= '0' && token[i] <= '9'; i++ {
		c.Width = min(c.Width*10+int(token[i]-'0'), maxWidth)
	}
	if i == len(token) {
		return c, ' '
	}
	c.Suffix = token[i+1:]
	return c, token[i]
}

func fieldByLetter[R any](fields []Field[R], letter byte) *Field[R] {
	for i := range fields {
		if fields[i].Letter == letter {
			return &fields[i]
		}
	}
	return nil
}

// allLetters returns the table for "%all".
func allLetters[R any](fields []Field[R]) (t Table[R]) {
	for _, c := range []byte("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") {
		f := fieldByLetter(fields, c)
		if f == nil {
			continue
		}
		if n := len(t.Columns); n > 0 {
			t.Columns[n-1].Suffix = "|"
		}
		t.Columns = append(t.Columns, Column[R]{Field: f})
	}
	return t
}

// defaultWidth is the width of a -O field without a size.
const defaultWidth = 20

// ParseNameFormat parses a -O format: comma-separated field names, each optionally followed by
// :[.][width][suffix]. Without the colon, a field is 20 columns wide; with a colon but no width,
// it is not padded. An unknown name prints nothing and is listed in Unknown.
func ParseNameFormat[R any](format string, fields []Field[R]) Table[R] {
	var t Table[R]
	for token := range strings.SplitSeq(format, ",") {
		if token == "" {
			continue
		}
		name, size, has := strings.Cut(token, ":")
		c := Column[R]{Width: defaultWidth}
		if has {
			c = parseColumnSize[R](size)
		}
		c.Field = FieldByName(fields, name)
		if c.Field == nil {
			t.Unknown = append(t.Unknown, name)
			c = Column[R]{Suffix: c.Suffix}
		}
		t.Columns = append(t.Columns, c)
	}
	return t
}

// parseColumnSize parses [.][width][suffix].
func parseColumnSize[R any](text string) (c Column[R]) {
	if rest, ok := strings.CutPrefix(text, "."); ok {
		c.Right = true
		text = rest
	}
	digits := len(text) - len(strings.TrimLeft(text, "0123456789"))
	n, err := strconv.Atoi(text[:digits])
	if err == nil {
		c.Width = min(n, maxWidth)
	} else if digits > 0 {
		c.Width = maxWidth
	}
	c.Suffix = text[digits:]
	return c
}

// FieldByName returns the field with the given name, ignoring case, or nil.
func FieldByName[R any](fields []Field[R], name string) *Field[R] {
	for i := range fields {
		if fields[i].Name != "" && strings.EqualFold(fields[i].Name, name) {
			return &fields[i]
		}
	}
	return nil
}

// HelpLetters returns the list of -o letters that --helpformat prints.
func HelpLetters[R any](fields []Field[R]) []byte {
	var dst []byte
	n := 0
	for _, f := range sortByName(fields) {
		if f.Letter == 0 || f.Hidden {
			continue
		}
		if n == 8 {
			dst = append(dst, '\n')
			n = 0
		}
		dst = fmt.Appendf(dst, "%%%-5c", f.Letter)
		n++
	}
	return append(dst, '\n')
}

// sortByName returns the fields sorted by name, ignoring case, hyphens and underscores.
func sortByName[R any](fields []Field[R]) []Field[R] {
	key := func(name string) string { return strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(name)) }
	sorted := slices.Clone(fields)
	slices.SortStableFunc(sorted, func(a, b Field[R]) int { return strings.Compare(key(a.Name), key(b.Name)) })
	return sorted
}

// HelpNames returns the list of -O names that --helpFormat prints.
func HelpNames[R any](fields []Field[R]) []byte {
	var dst []byte
	n := 0
	for _, f := range sortByName(fields) {
		if f.Name == "" || f.Hidden {
			continue
		}
		if n == 4 {
			dst = append(dst, '\n')
			n = 0
		}
		dst = fmt.Appendf(dst, "%-20s", f.Name)
		n++
	}
	return append(dst, '\n')
}
