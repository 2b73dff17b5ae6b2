package trace

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Zero-based column indexes in the Standard Workload Format (Chapin et al., "Benchmarks and
// standards for the evaluation of parallel job schedulers", JSSPP 1999; Parallel Workloads
// Archive, version 2.2).
const (
	swfID        = 0
	swfSubmit    = 1
	swfRun       = 3
	swfAllocated = 4
	swfRequested = 7
	swfLimit     = 8
	swfUser      = 11
	swfColumns   = 18
)

// ParseSWF parses the Standard Workload Format. The machine size comes from the MaxProcs header,
// or else from MaxNodes. Errors name the line.
func ParseSWF(data []byte) (*Workload, error) {
	w := &Workload{Jobs: make([]Job, 0, bytes.Count(data, []byte{'\n'}))}
	users := map[int64]string{}
	nodes, firstColumns := 0, 0
	err := eachLine(data, func(n int, line []byte) error {
		line = bytes.TrimSpace(plainLine(line))
		switch {
		case len(line) == 0:
			return nil
		case line[0] == ';':
			swfHeader(line, &w.Procs, &nodes)
			return nil
		}
		var v [swfColumns]int64
		columns, err := swfRow(line, &v)
		if err != nil {
			return fmt.Errorf("line %d: %w", n, err)
		}
		if firstColumns = cmp.Or(firstColumns, columns); columns < firstColumns {
			return fmt.Errorf("line %d: got %d columns, but the first job has %d; check whether the file was cut short", n, columns, firstColumns)
		}
		user, ok := users[v[swfUser]]
		if !ok {
			user = "u" + strconv.FormatInt(v[swfUser], 10)
			users[v[swfUser]] = user
		}
		w.Jobs = append(w.Jobs, Job{
			ID: v[swfID], Submit: v[swfSubmit], Run: v[swfRun], Limit: v[swfLimit], User: user,
			Procs: firstPositive(v[swfRequested], v[swfAllocated]), Held: firstPositive(v[swfAllocated], v[swfRequested]),
		})
		return nil
	})
	if w.Procs == 0 {
		w.Procs = nodes
	}
	return w, err
}

// firstPositive returns a if it is positive, otherwise b, or 0 if both are missing.
func firstPositive(a, b int64) int {
	if a > 0 {
		return int(a)
	}
	return int(max(b, 0))
}

// swfHeader sets procs or nodes if line is a MaxProcs or MaxNodes header.
func swfHeader(line []byte, procs, nodes *int) {
	name, value, _ := strings.Cut(strings.TrimLeft(string(line), "; \t"), ":")
	n, err := strconv.Atoi(strings.TrimSpace(value))
	if err != nil || n <= 0 {
		return
	}
	switch columnKey(name) {
	case "maxprocs":
		*procs = n
	case "maxnodes":
		*nodes = n
	}
}

// swfRow parses a data line into v, and returns its number of columns. Missing ones are -1, and fractions are truncated.
func swfRow(line []byte, v *[swfColumns]int64) (int, error) {
	for i := range v {
		v[i] = -1
	}
	at, column := 0, 0
	for ; column < swfColumns; column++ {
		for at < len(line) && (line[at] == ' ' || line[at] == '\t') {
			at++
		}
		if at == len(line) {
			break
		}
		start := at
		for at < len(line) && line[at] != ' ' && line[at] != '\t' {
			at++
		}
		n, ok := swfNumber(line[start:at])
		if !ok {
			return 0, fmt.Errorf("column %d is %q, want a number", column+1, line[start:at])
		}
		v[column] = n
	}
	if column <= swfAllocated {
		return 0, fmt.Errorf("got %d columns, want %d", column, swfColumns)
	}
	return column, nil
}

// swfNumber parses a decimal number, truncating any fraction.
func swfNumber(b []byte) (int64, bool) {
	negative := len(b) > 0 && b[0] == '-'
	if negative {
		b = b[1:]
	}
	n := int64(0)
	digits := 0
	for ; digits < len(b) && b[digits] >= '0' && b[digits] <= '9'; digits++ {
		if digits == 18 {
			return 0, false
		}
		n = n*10 + int64(b[digits]-'0')
	}
	if digits < len(b) {
		if b[digits] != '.' {
			return 0, false
		}
		for _, c := range b[digits+1:] {
			if c < '0' || c > '9' {
				return 0, false
			}
		}
	}
	if negative {
		n = -n
	}
	return n, len(b) > 0
}
