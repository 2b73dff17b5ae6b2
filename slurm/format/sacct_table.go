package format

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// AcctTable formats the rows of sacct and sstat.
type AcctTable struct {
	Columns   []AcctField
	Parsable  Parsable
	Delimiter string
}

// Parsable selects how the columns of an AcctTable are separated.
type Parsable uint8

// Table styles: padded columns, a delimiter after every column (-p), or a delimiter between
// columns (-P).
const (
	Padded Parsable = iota
	DelimiterAfter
	DelimiterBetween
)

// ParseAcctColumns parses the value of sacct --format: comma-separated field names, each
// optionally abbreviated and followed by %[-]width. "ALL" selects every field. The error text is
// Slurm's.
func ParseAcctColumns(format string) ([]AcctField, error) { return parseColumns(AcctFields(), format) }

// ParseSstatColumns is like ParseAcctColumns for the fields of sstat.
func ParseSstatColumns(format string) ([]AcctField, error) {
	return parseColumns(SstatFields(), format)
}

func parseColumns(fields []AcctField, format string) ([]AcctField, error) {
	var columns []AcctField
	for entry := range strings.SplitSeq(format, ",") {
		entry = strings.TrimLeft(entry, " \t\n")
		if entry == "" {
			continue
		}
		name, size, sized := strings.Cut(entry, "%")
		if name != "" && len(name) <= 3 && strings.EqualFold(name, "ALL"[:len(name)]) {
			for _, f := range sortedFields(fields) {
				columns = append(columns, onOneLine(f))
			}
			continue
		}
		i := slices.IndexFunc(fields, func(f AcctField) bool { return strings.EqualFold(f.Name, name) })
		if i < 0 && name != "" {
			i = findByPrefix(fields, name)
		}
		if given := strings.ToLower(name); i < 0 && (given == "allocgres" || given == "reqgres") {
			return nil, fmt.Errorf("%s has been removed, please use %sTRES", name, name[:len(name)-len("GRES")]) //lint:ignore ST1005 Slurm's text
		}
		if i < 0 {
			return nil, fmt.Errorf("Invalid field requested: \"%s\"", entry) //lint:ignore ST1005 Slurm's text
		}
		f := fields[i]
		if sized {
			if n, err := strconv.Atoi(size); err == nil { // an invalid width is ignored
				f.Width = max(-maxWidth, min(n, maxWidth))
			}
		}
		columns = append(columns, f)
	}
	return columns, nil
}

// multilineField is printed with its newlines, as in Slurm, if the format names it. In any other field, and in the
// format ALL, a newline would let a user forge records.
const multilineField = "SubmitLine"

// onOneLine returns a field that prints newlines as spaces.
func onOneLine(f AcctField) AcctField {
	text := f.Text
	f.Text = func(dst []byte, x *Context, a *AcctRow) []byte {
		start := len(dst)
		dst = text(dst, x, a)
		replaceNewlines(dst[start:])
		return dst
	}
	return f
}

// findByPrefix returns the index of the alphabetically first field whose name starts with name, or
// -1.
func findByPrefix(fields []AcctField, name string) int {
	best := -1
	for i := range fields {
		f := &fields[i]
		hasPrefix := len(f.Name) > len(name) && strings.EqualFold(f.Name[:len(name)], name)
		if hasPrefix && (best < 0 || strings.ToLower(f.Name) < strings.ToLower(fields[best].Name)) {
			best = i
		}
	}
	return best
}

// sortedFields returns the fields in the order of --helpformat and ALL: alphabetical, except that
// ReqReservation follows the other reservation fields.
func sortedFields(fields []AcctField) []AcctField {
	key := func(f *AcctField) string {
		if f.Name == "ReqReservation" {
			return "reservationid req"
		}
		return strings.ToLower(f.Name)
	}
	sorted := slices.Clone(fields)
	slices.SortStableFunc(sorted, func(a, b AcctField) int { return strings.Compare(key(&a), key(&b)) })
	return sorted
}

// AcctHelp returns the output of sacct --helpformat.
func AcctHelp() []byte { return acctHelp(AcctFields()) }

// SstatHelp returns the output of sstat --helpformat (sstat(1)).
func SstatHelp() []byte { return acctHelp(SstatFields()) }

// SstatFields returns the fields of sstat, which are some of those of sacct.
func SstatFields() []AcctField {
	fields := slices.DeleteFunc(AcctFields(), func(f AcctField) bool {
		for _, prefix := range []string{"Ave", "ConsumedEnergy", "Max", "Min", "ReqCPUFreq", "TRESUsage"} {
			if strings.HasPrefix(f.Name, prefix) {
				return false
			}
		}
		return !slices.Contains([]string{"AllocTRES", "JobID", "NodeList", "NTasks", "OriginalSLUID"}, f.Name)
	})
	for i := range fields {
		switch fields[i].Name { // sstat has other names for these
		case "NodeList":
			fields[i].Name = "Nodelist"
		case "OriginalSLUID":
			fields[i].Name = "SLUID"
		}
	}
	return append(fields, AcctField{"Pids", 20, true, appendPIDs})
}

func acctHelp(fields []AcctField) []byte {
	var dst []byte
	for i, f := range sortedFields(fields) {
		if i > 0 {
			if i%4 == 0 {
				dst = append(dst, '\n')
			} else {
				dst = append(dst, ' ')
			}
		}
		dst = fmt.Appendf(dst, "%-19s", f.Name)
	}
	return append(dst, '\n')
}

// AppendHeader appends the line of column names and, in a padded table, the line of dashes below
// it.
func (t *AcctTable) AppendHeader(dst []byte) []byte {
	for i := range t.Columns {
		start := len(dst)
		name := t.Columns[i].Name
		if width := abs(t.Columns[i].Width); t.Parsable == Padded && width > 0 {
			name = name[:min(len(name), width)]
		}
		dst = append(dst, name...)
		dst = t.finishColumn(dst, start, i, false)
	}
	dst = append(dst, '\n')
	if t.Parsable != Padded {
		return dst
	}
	for i := range t.Columns {
		dst = append(dst, strings.Repeat("-", abs(t.Columns[i].Width))...)
		dst = append(dst, ' ')
	}
	return append(dst, '\n')
}

// AppendRow appends the line for one job or step.
func (t *AcctTable) AppendRow(dst []byte, x *Context, a *AcctRow) []byte {
	for i := range t.Columns {
		start := len(dst)
		dst = t.Columns[i].Text(dst, x, a)
		if t.Columns[i].Name != multilineField {
			replaceNewlines(dst[start:])
		}
		dst = t.finishColumn(dst, start, i, t.Columns[i].Truncate)
	}
	return append(dst, '\n')
}

// finishColumn pads or delimits column i, whose value is dst[start:].
func (t *AcctTable) finishColumn(dst []byte, start, i int, truncate bool) []byte {
	switch {
	case t.Parsable == DelimiterAfter, t.Parsable == DelimiterBetween && i < len(t.Columns)-1:
		return append(dst, t.Delimiter...)
	case t.Parsable == DelimiterBetween:
		return dst
	}
	width := abs(t.Columns[i].Width)
	if truncate && len(dst)-start > width && width > 0 {
		dst = append(dst[:start+width-1], '+')
	}
	return append(fit(dst, start, width, t.Columns[i].Width > 0, true), ' ')
}
