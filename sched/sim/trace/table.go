package trace

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"muster/internal/textfile"
)

// maxHeaderLine is the last line on which a header is looked for. A title or the command that made the table may precede it.
const maxHeaderLine = 20

// header is the line of a table that names its columns.
type header struct {
	line      int // from 1
	offset    int // of that line
	separator rune
	columns   []string // as columnKey returns them
	isQuoted  bool
}

// columnKey returns the name of a column without what a spreadsheet's user may change: its case, blanks and punctuation.
func columnKey(name string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

func (h *header) has(column string) bool { return slices.Contains(h.columns, columnKey(column)) }

// findHeader returns the first line that names the given column among others, or nil.
func findHeader(data []byte, column string) *header {
	h := header{line: 1}
	for line := range bytes.Lines(data) {
		start := string(line[:min(len(line), 64<<10)])
		for _, h.separator = range "|\t,;" {
			h.columns = nil
			for name := range strings.SplitSeq(start, string(h.separator)) {
				h.columns = append(h.columns, columnKey(name))
			}
			if len(h.columns) > 1 && h.has(column) && !strings.HasPrefix(start, "$") && !strings.Contains(start, "sacct ") {
				h.isQuoted = h.separator != '|' || strings.Contains(start, `"`)
				return &h
			}
		}
		if h.line++; h.line > maxHeaderLine {
			break
		}
		h.offset += len(line)
	}
	return nil
}

// Row is one line of a table, with fields accessible by column name.
type Row struct {
	header  *header
	indexes map[string]int // by the name that was asked for; -1 if there is no such column
	values  []string
	line    int
	err     error // first parse error from number
}

// Text returns the value in a column, or "" if the table has no such column.
func (r *Row) Text(column string) string {
	at, ok := r.indexes[column]
	if !ok {
		at = slices.Index(r.header.columns, columnKey(column))
		r.indexes[column] = at
	}
	if at < 0 {
		return ""
	}
	return textfile.Trim(r.values[at])
}

// number parses a column as a non-negative integer. An empty field is 0.
func (r *Row) number(column string) int64 {
	text := r.Text(column)
	if text == "" {
		return 0
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if (err != nil || n < 0) && r.err == nil {
		r.err = fmt.Errorf("%s is %q, want a non-negative integer", column, text)
	}
	return n
}

// EachRow calls f for each row of a table, after checking that the header has the required columns. The header shows
// whether commas, semicolons, tabs or | separate the fields. Empty rows and repetitions of the header are skipped.
func EachRow(data []byte, required []string, f func(*Row) error) error {
	h := findHeader(data, required[0])
	if h == nil {
		return fmt.Errorf("line 1: want a header with the columns %s, separated by commas, semicolons, tabs or |", strings.Join(required, ", "))
	}
	for _, name := range required {
		if !h.has(name) {
			return fmt.Errorf("line %d: the header has no column %s", h.line, name)
		}
	}
	r := &Row{header: h, indexes: map[string]int{}}
	return h.eachRecord(data[h.offset:], func(line int, values []string) (err error) {
		isEmpty := !slices.ContainsFunc(values, func(v string) bool { return textfile.Trim(v) != "" })
		if isEmpty || slices.EqualFunc(values, h.columns, func(v, column string) bool { return columnKey(v) == column }) {
			return nil
		}
		r.line = line
		if r.values, err = h.fit(values); err == nil {
			err = f(r)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
		return nil
	})
}

// eachRecord splits data, which starts with the header. sacct quotes nothing, so a quotation mark in its output is text.
func (h *header) eachRecord(data []byte, f func(line int, values []string) error) error {
	if !h.isQuoted {
		return eachLine(data, func(n int, line []byte) error { return f(h.line+n-1, strings.Split(string(line), "|")) })
	}
	c := csv.NewReader(bytes.NewReader(data))
	c.Comma, c.FieldsPerRecord, c.ReuseRecord, c.TrimLeadingSpace = h.separator, -1, true, h.separator != '\t'
	for {
		values, err := c.Read()
		if err == io.EOF {
			return nil
		}
		if e, ok := errors.AsType[*csv.ParseError](err); ok {
			return fmt.Errorf("line %d: %w", h.line+e.StartLine-1, e.Err)
		}
		if err != nil {
			return err
		}
		line, _ := c.FieldPos(0)
		if err := f(h.line+line-1, values); err != nil {
			return err
		}
	}
}

// freeTextColumns lists the fields in which sacct prints a | as it is.
var freeTextColumns = []string{"constraints", "jobname", "comment", "admincomment", "systemcomment", "extra", "workdir", "submitline"}

// fit returns one value for each column.
func (h *header) fit(values []string) ([]string, error) {
	want := len(h.columns)
	for len(values) < want && h.columns[len(values)] == "" { // the header ends in a separator
		values = append(values, "")
	}
	extra := len(values) - want
	if extra < 0 {
		return nil, fmt.Errorf("wrong number of fields: got %d, but the header has %d; if the file was cut short, export it again", len(values), want)
	}
	isFreeText := func(column string) bool { return slices.Contains(freeTextColumns, column) }
	at := slices.IndexFunc(h.columns, isFreeText)
	switch {
	case extra == 0:
		return values, nil
	case !h.isQuoted && at >= 0 && !slices.ContainsFunc(h.columns[at+1:], isFreeText):
		return slices.Replace(values, at, at+extra+1, strings.Join(values[at:at+extra+1], "|")), nil
	case (h.isQuoted || at < 0) && strings.Join(values[want:], "") == "":
		return values[:want], nil
	}
	return nil, fmt.Errorf("wrong number of fields: got %d, but the header has %d; a value that contains %q needs quotes, or another separator such as a tab",
		len(values), want, h.separator)
}
