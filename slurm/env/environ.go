package env

import (
	"strconv"
	"strings"
)

// environ is an ordered list of NAME=value entries with unique names.
type environ struct {
	entries []string
	index   map[string]int
}

func newEnviron(base []string) *environ {
	const more = 64 // approximate number of variables that a job adds
	e := &environ{entries: make([]string, 0, len(base)+more), index: make(map[string]int, len(base)+more)}
	for _, entry := range base {
		if name, _, ok := strings.Cut(entry, "="); ok && name != "" {
			e.put(name, entry)
		}
	}
	return e
}

func (e *environ) set(name, value string) { e.put(name, name+"="+value) }

// put adds or replaces the variable name. entry is the complete NAME=value string.
func (e *environ) put(name, entry string) {
	if i, ok := e.index[name]; ok {
		e.entries[i] = entry
		return
	}
	e.index[name] = len(e.entries)
	e.entries = append(e.entries, entry)
}

// setNonEmpty sets a variable unless value is empty.
func (e *environ) setNonEmpty(name, value string) {
	if value != "" {
		e.set(name, value)
	}
}

func (e *environ) setUint(name string, n uint64) { e.set(name, strconv.FormatUint(n, 10)) }
