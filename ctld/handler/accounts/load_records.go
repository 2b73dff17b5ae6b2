package accounts

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"muster/internal/wire"
)

// recordKey is the name of a record, or the account, user and partition of an association.
type recordKey [3]string

// records holds the registry's records of one kind before and after a load.
type records[R any] struct {
	old, next map[recordKey]*R
}

// newRecords starts from list or, with clean, from nothing.
func newRecords[R any](list []*R, clean bool, key func(*R) recordKey) *records[R] {
	r := &records[R]{old: make(map[recordKey]*R, len(list)), next: map[recordKey]*R{}}
	for _, record := range list {
		r.old[key(record)] = record
	}
	if !clean {
		r.next = maps.Clone(r.old)
	}
	return r
}

// isDefined reports whether the file has had a line for key.
func (r *records[R]) isDefined(key recordKey) bool {
	return r.next[key] != nil && r.next[key] != r.old[key]
}

// define stores a new record that may have only one line.
func (r *records[R]) define(key recordKey, record *R) error {
	if r.isDefined(key) {
		return fmt.Errorf(" %s appears twice in the file", strings.TrimSpace(strings.Join(key[:], " ")))
	}
	r.next[key] = record
	return nil
}

// changed yields the records that the load adds, modifies or deletes, in the order of their keys, and
// whether they are deleted.
func changed[R any, M interface {
	*R
	wire.Message
}](r *records[R]) iter.Seq2[*R, bool] {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(r.old)), maps.Keys(r.next))
	slices.SortFunc(keys, func(a, b recordKey) int { return slices.Compare(a[:], b[:]) })
	keys = slices.Compact(keys)
	return func(yield func(*R, bool) bool) {
		for _, key := range keys {
			old, next := r.old[key], r.next[key]
			isSame := old == next || next != nil && sameRecord(M(old), M(next))
			if !isSame && !yield(cmp.Or(next, old), next == nil) {
				return
			}
		}
	}
}
