// Package entrylog collects the Raft entries that tests apply to state machines, for make record-logs. A test of a rule
// thus also guards that rule against later releases, even if they change the test.
package entrylog

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// DirEnv names the directory in which entries are collected. If it is unset, Observe does nothing.
const DirEnv = "MUSTER_ENTRY_LOGS"

// Logs are cut off at these sizes, to keep the recordings small and their replay short.
const (
	maxEntries    = 1000
	maxEntryBytes = 64 << 10
)

// Log is a sequence of encoded entries that begins at index 1.
type Log [][]byte

// observation is one record in the file of a test process.
type observation struct {
	Source  string
	Machine int
	Entry   []byte
}

type progress struct {
	machine int
	entries uint64
}

// collected is the state of this process's file.
var collected struct {
	sync.Mutex
	out      *gob.Encoder
	machines map[any]*progress
}

// Observe notes that machine, a pointer, is about to apply an entry. A machine's log ends at the first index that is not
// observed. test is the name of the test, or "" for that of the test program.
func Observe(test string, machine any, index uint64, entry interface{ Encode([]byte) []byte }) error {
	dir := os.Getenv(DirEnv)
	if dir == "" {
		return nil
	}
	collected.Lock()
	defer collected.Unlock()
	if collected.out == nil {
		file, err := os.CreateTemp(dir, "") // open until the process exits
		if err != nil {
			return err
		}
		collected.out = gob.NewEncoder(file)
		collected.machines = map[any]*progress{}
	}
	p := collected.machines[machine]
	if p == nil {
		p = &progress{machine: len(collected.machines)}
		collected.machines[machine] = p
	}
	data := entry.Encode(nil)
	if index != p.entries+1 || index > maxEntries || len(data) > maxEntryBytes {
		return nil
	}
	p.entries++
	test, _, _ = strings.Cut(test, "/")
	return collected.out.Encode(observation{Source: cmp.Or(test, filepath.Base(os.Args[0])), Machine: p.machine, Entry: data})
}

// Read returns the distinct logs that were collected in dir, sorted, by top-level test or test program.
func Read(dir string) (map[string][]Log, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	logs := map[string][]Log{}
	for _, file := range files {
		if err := readFile(filepath.Join(dir, file.Name()), logs); err != nil {
			return nil, err
		}
	}
	for source, list := range logs {
		slices.SortFunc(list, func(a, b Log) int { return slices.CompareFunc(a, b, bytes.Compare) })
		logs[source] = slices.CompactFunc(list, func(a, b Log) bool { return slices.EqualFunc(a, b, bytes.Equal) })
	}
	return logs, nil
}

func readFile(path string, logs map[string][]Log) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	sources := map[int]string{}
	byMachine := map[int]Log{}
	for in := gob.NewDecoder(bytes.NewReader(data)); ; {
		var o observation
		if err := in.Decode(&o); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		sources[o.Machine] = o.Source
		byMachine[o.Machine] = append(byMachine[o.Machine], o.Entry)
	}
	for machine, source := range sources {
		logs[source] = append(logs[source], byMachine[machine])
	}
	return nil
}
