// Package entrylog collects the Raft entries that tests apply to state machines, for make record-logs. A test of a rule
// thus also guards that rule against later releases, even if they change the test.
package entrylog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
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
	Machine string // its address, which a later machine may reuse
	Index   uint64
	Entry   []byte
}

// Observe notes that machine, a pointer, is about to apply an entry. A machine's log ends at the first index that is not
// observed. test is the name of the test, or "" for that of the test program.
func Observe(test string, machine any, index uint64, entry interface{ Encode([]byte) []byte }) error {
	dir := os.Getenv(DirEnv)
	if dir == "" || index > maxEntries {
		return nil
	}
	test, _, _ = strings.Cut(test, "/")
	o := observation{Source: cmp.Or(test, filepath.Base(os.Args[0])), Machine: fmt.Sprintf("%p", machine), Index: index, Entry: entry.Encode(nil)}
	if len(o.Entry) > maxEntryBytes {
		return nil
	}
	file, err := os.OpenFile(filepath.Join(dir, strconv.Itoa(os.Getpid())), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(file).Encode(o), file.Close())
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
	positions := map[[2]string]int{} // in logs[source], by source and machine
	for line := range bytes.Lines(data) {
		var o observation
		if err := json.Unmarshal(line, &o); err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		key := [2]string{o.Source, o.Machine}
		list := logs[o.Source]
		if o.Index == 1 {
			positions[key] = len(list)
			logs[o.Source] = append(list, Log{o.Entry})
		} else if at, ok := positions[key]; ok && uint64(len(list[at]))+1 == o.Index {
			list[at] = append(list[at], o.Entry)
		}
	}
	return nil
}
