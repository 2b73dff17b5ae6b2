package sacctfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// maxRecordBytes bounds the memory that one record can take. It is well above the longest command line.
const maxRecordBytes = 16 << 20

var errRecordTooLong = fmt.Errorf("a record is longer than %d MiB", maxRecordBytes>>20)

// Reader reads the output of sacct job by job.
//
// sacct does not escape text, so a record ends at the first newline after its last delimiter. That
// is unambiguous if no value contains the delimiter, and the last column has no newline or is the
// empty one that --parsable adds.
type Reader struct {
	*Table
	Header string // the first line
	in     *bufio.Reader
	next   string // the record after the last job returned, if it was read
}

// NewReader reads the header from r. Times must be Unix seconds or in UTC.
func NewReader(r io.Reader) (*Reader, error) {
	in := bufio.NewReaderSize(r, 1<<16)
	header, err := readLine(in, maxRecordBytes)
	if err != nil {
		return nil, fmt.Errorf("read the header: %w", err)
	}
	t, err := ParseHeader(header, time.UTC)
	return &Reader{Table: t, Header: header, in: in}, err
}

// Next returns the records of the next job and its steps, or io.EOF after the last job.
func (r *Reader) Next() ([]string, error) {
	var records []string
	if r.next != "" {
		records = append(records, r.next)
		r.next = ""
	}
	for {
		record, err := r.readRecord()
		if errors.Is(err, io.EOF) && len(records) > 0 {
			return records, nil
		}
		if err != nil {
			return nil, err
		}
		if len(records) > 0 && !strings.Contains(r.Value(record, "jobidraw"), ".") {
			r.next = record
			return records, nil
		}
		records = append(records, record)
	}
}

func (r *Reader) readRecord() (string, error) {
	var record strings.Builder
	for columns := 1; ; {
		line, err := readLine(r.in, maxRecordBytes-record.Len())
		if errors.Is(err, io.EOF) && record.Len()+len(line) > 0 {
			return "", io.ErrUnexpectedEOF
		}
		if err != nil {
			return "", err
		}
		record.WriteString(line)
		switch columns += strings.Count(line, r.delimiter); {
		case columns == r.count:
			return record.String(), nil
		case columns > r.count:
			return "", fmt.Errorf("a record has more than the header's %d columns: a value contains the delimiter", r.count)
		}
	}
}

// readLine is like in.ReadString('\n'), but fails if the line has more than limit bytes.
func readLine(in *bufio.Reader, limit int) (string, error) {
	var line strings.Builder
	for {
		part, err := in.ReadSlice('\n')
		if line.Len()+len(part) > limit {
			return "", errRecordTooLong
		}
		line.Write(part)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line.String(), err
		}
	}
}

// Value returns the column of a record that has the given lower-case name, or "" if there is none.
func (t *Table) Value(record, name string) string {
	if at, ok := t.columns[name]; ok {
		for value := range strings.SplitSeq(strings.TrimSuffix(record, "\n"), t.delimiter) {
			if at--; at < 0 {
				return value
			}
		}
	}
	return ""
}
