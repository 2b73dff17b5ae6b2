package slurm

import (
	"fmt"
	"slices"
	"strings"

	"muster/job"
)

// rlimits lists the resource limits that --propagate accepts, with their Linux numbers.
var rlimits = []struct {
	name   string
	number int
}{
	{"CPU", 0}, {"FSIZE", 1}, {"DATA", 2}, {"STACK", 3}, {"CORE", 4}, {"RSS", 5}, {"NPROC", 6}, {"NOFILE", 7},
	{"MEMLOCK", 8}, {"AS", 9},
}

// LimitNumber returns the Linux number of a resource limit, given its name in --propagate.
func LimitNumber(name string) (int, bool) {
	for _, l := range rlimits {
		if l.name == name {
			return l.number, true
		}
	}
	return 0, false
}

// PropagatedLimits returns the names of the limits that a --propagate value selects. ALL or ""
// selects all of them, and NONE selects none.
func PropagatedLimits(text string) ([]string, error) {
	out := make([]string, 0, len(rlimits))
	if text == "" || text == "ALL" {
		for _, l := range rlimits {
			out = append(out, l.name)
		}
		return out, nil
	}
	if text == "NONE" {
		return nil, nil
	}
	for word := range strings.SplitSeq(text, ",") {
		if word == "" {
			continue
		}
		word = strings.TrimPrefix(word, "RLIMIT_")
		if _, ok := LimitNumber(word); !ok {
			return nil, fmt.Errorf("Bad rlimit name: %s", word) //lint:ignore ST1005 Slurm's text
		}
		out = append(out, word)
	}
	return out, nil
}

// ExceptsLimit reports whether a value of PropagateResourceLimitsExcept covers the named limit.
func ExceptsLimit(except []string, name string) bool {
	return slices.Contains(except, name) || slices.Contains(except, "ALL")
}

// ReadLimits returns the named soft limits of this process, calling get for each.
func ReadLimits(names []string, get func(number int) (uint64, error)) ([]job.Rlimit, error) {
	out := make([]job.Rlimit, 0, len(names))
	for _, name := range names {
		n, _ := LimitNumber(name)
		v, err := get(n)
		if err != nil {
			return nil, fmt.Errorf("read resource limit %s: %w", name, err)
		}
		out = append(out, job.Rlimit{Name: name, Value: v})
	}
	return out, nil
}
