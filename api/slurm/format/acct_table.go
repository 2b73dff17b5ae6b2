package format

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// AcctTable is a format of sacct.
type AcctTable struct {
	Columns   []AcctField
	Parsable  Parsable
	Delimiter string
}

// Parsable says how columns are put apart.
type Parsable uint8

// The kinds of table: padded columns, a delimiter after each (-p), or between
// them (-P).
const (
	Padded Parsable = iota
	DelimiterAfter
	DelimiterBetween
)

// AcctColumns reads what sacct --format takes: names separated by commas, each
// with an optional %[-]width; a name may be cut short. "ALL" is all of them.
// The error has Slurm's text.
func AcctColumns(format string) ([]AcctField, error) { return columnsOf(AcctFields(), format) }

// StepUseColumns is AcctColumns for sstat.
func StepUseColumns(format string) ([]AcctField, error) { return columnsOf(stepUseFields(), format) }

func columnsOf(fields []AcctField, format string) ([]AcctField, error) {
	var columns []AcctField
	for entry := range strings.SplitSeq(format, ",") {
		entry = strings.TrimLeft(entry, " \t\n")
		if entry == "" {
			continue
		}
		name, size, sized := strings.Cut(entry, "%")
		if name != "" && len(name) <= 3 && strings.EqualFold(name, "ALL"[:len(name)]) {
			columns = append(columns, sortedFields(fields)...)
			continue
		}
		i := slices.IndexFunc(fields, func(f AcctField) bool { return strings.EqualFold(f.Name, name) })
		if i < 0 && name != "" {
			i = shortName(fields, name)
		}
		if given := strings.ToLower(name); i < 0 && (given == "allocgres" || given == "reqgres") {
			return nil, fmt.Errorf("%s has been removed, please use %sTRES", name, name[:len(name)-len("GRES")]) //lint:ignore ST1005 Slurm's text
		}
		if i < 0 {
			return nil, fmt.Errorf("Invalid field requested: \"%s\"", entry) //lint:ignore ST1005 Slurm's text
		}
		f := fields[i]
		if sized {
			if n, err := strconv.Atoi(size); err == nil { // else its usual width
				f.Width = max(-maxWidth, min(n, maxWidth))
			}
		}
		columns = append(columns, f)
	}
	return columns, nil
}

// shortName finds the first field, by name, that begins with name.
func shortName(fields []AcctField, name string) int {
	best := -1
	for i := range fields {
		f := &fields[i]
		if len(f.Name) > len(name) && strings.EqualFold(f.Name[:len(name)], name) &&
			(best < 0 || strings.ToLower(f.Name) < strings.ToLower(fields[best].Name)) {
			best = i
		}
	}
	return best
}

// sortedFields are fields by name, as --helpformat and ALL have them; there one
// stands behind its kin.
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

// AcctHelp lists the names of sacct's fields as --helpformat does.
func AcctHelp() []byte { return acctHelp(AcctFields()) }

// StepUseHelp lists the fields that sstat has: what running steps use (sstat(1)).
func StepUseHelp() []byte { return acctHelp(stepUseFields()) }

func stepUseFields() []AcctField {
	fields := slices.DeleteFunc(AcctFields(), func(f AcctField) bool {
		for _, prefix := range []string{"Ave", "ConsumedEnergy", "Max", "Min", "ReqCPUFreq", "TRESUsage"} {
			if strings.HasPrefix(f.Name, prefix) {
				return false
			}
		}
		return !slices.Contains([]string{"AllocTRES", "JobID", "NodeList", "NTasks", "SLUID"}, f.Name)
	})
	for i := range fields {
		if fields[i].Name == "NodeList" {
			fields[i].Name = "Nodelist" // as sstat writes it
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

// AppendHead writes the line of names and, in a padded table, the dashes below.
func (t *AcctTable) AppendHead(dst []byte) []byte {
	for i := range t.Columns {
		at := len(dst)
		name := t.Columns[i].Name
		if width := abs(t.Columns[i].Width); t.Parsable == Padded && width > 0 {
			name = name[:min(len(name), width)]
		}
		dst = append(dst, name...)
		dst = t.finish(dst, at, i, false)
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

// AppendRow writes one job or step.
func (t *AcctTable) AppendRow(dst []byte, x *Context, a *AcctRow) []byte {
	for i := range t.Columns {
		at := len(dst)
		dst = t.Columns[i].Text(dst, x, a)
		level(dst[at:])
		dst = t.finish(dst, at, i, t.Columns[i].Cut)
	}
	return append(dst, '\n')
}

// finish pads or delimits the column that begins at.
func (t *AcctTable) finish(dst []byte, at, i int, cut bool) []byte {
	switch {
	case t.Parsable == DelimiterAfter, t.Parsable == DelimiterBetween && i < len(t.Columns)-1:
		return append(dst, t.Delimiter...)
	case t.Parsable == DelimiterBetween:
		return dst
	}
	width := abs(t.Columns[i].Width)
	if cut && len(dst)-at > width && width > 0 {
		dst = append(dst[:at+width-1], '+')
	}
	return append(fit(dst, at, width, t.Columns[i].Width > 0, true), ' ')
}

func abs(n int) int {
	if n < 0 {
		return -n
	}
	return n
}
