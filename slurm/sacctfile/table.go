// Package sacctfile parses the output of Slurm's sacct --parsable2 and sacctmgr show event, so
// that a site can import its job history into Muster.
//
// ParseHeader turns a file's first line into a Table, whose ParseJob method converts the records of
// one job and its steps into a job.Job. Reader finds those records. ParseEvents reads node events.
package sacctfile

import (
	"fmt"
	"strings"
	"time"
)

// Table describes the layout of a sacct file: its delimiter, its columns and its time zone.
type Table struct {
	delimiter string
	columns   map[string]int // column index by lower-case name
	count     int
	zone      *time.Location
}

// requiredColumns returns the columns without which a job record cannot be built.
func requiredColumns() []string {
	return []string{"JobID", "JobIDRaw", "User", "UID", "Account", "Partition", "State", "Submit", "Start", "End", "AllocTRES", "NodeList"}
}

// ParseHeader parses a file's header line and detects the delimiter, which may be any value of
// sacct --delimiter. Times are interpreted in zone unless they are Unix seconds
// (SLURM_TIME_FORMAT=%s).
func ParseHeader(header string, zone *time.Location) (*Table, error) {
	header = strings.TrimSuffix(strings.TrimSuffix(header, "\n"), "\r")
	isLetter := func(r rune) bool { return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' }
	isNotLetter := func(r rune) bool { return !isLetter(r) }
	t := &Table{columns: map[string]int{}, zone: zone}
	if from := strings.IndexFunc(header, isNotLetter); from > 0 {
		t.delimiter = header[from:]
		if to := strings.IndexFunc(t.delimiter, isLetter); to > 0 {
			t.delimiter = t.delimiter[:to]
		}
	}
	if t.delimiter == "" || strings.TrimSpace(t.delimiter) == "" && t.delimiter != "\t" {
		return nil, fmt.Errorf("the first line is not a header of delimited column names; create the file with sacct --parsable2 and keep the header")
	}
	names := strings.Split(header, t.delimiter)
	t.count = len(names)
	for i, n := range names {
		t.columns[strings.ToLower(n)] = i
	}
	var missing []string
	for _, n := range requiredColumns() {
		if _, ok := t.columns[strings.ToLower(n)]; !ok {
			missing = append(missing, n)
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("missing columns %s; create the file with sacct --format=ALL", strings.Join(missing, ","))
	}
	return t, nil
}

// row is one line of a file, split into columns.
type row struct {
	*Table
	values []string
}

func (t *Table) splitRow(line string) (row, error) {
	r := row{t, strings.Split(strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"), t.delimiter)}
	if len(r.values) != t.count {
		return r, fmt.Errorf("line has %d columns but the header has %d: a value contains the delimiter", len(r.values), t.count)
	}
	return r, nil
}

// get returns the value of the column with the given lower-case name, or "" if the file lacks it.
func (r *row) get(name string) string {
	if i, ok := r.columns[name]; ok {
		return r.values[i]
	}
	return ""
}
