package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// releasedFile lists the elements of the last release's formats. The path is relative to the module.
const releasedFile = "test/testdata/released/formats.txt"

const releasedHeader = `# The fields, constants, RPCs and settings of the last release. make freeze writes this file, and make generate checks it.
# Edit a line only to follow a change of a Go name. See "Stored formats" in docs/internals/releases.md.
version %d
`

// release is the content of releasedFile.
type release struct {
	version     int               // its newest cluster version
	definitions map[string]string // by element.key; see describe
}

// describe returns everything about an element that must not change.
func describe(e element) string {
	if e.since == 0 {
		return e.definition
	}
	return fmt.Sprintf("%s, since version %d", e.definition, e.since)
}

func newRelease(version int, elements []element) *release {
	r := &release{version: version, definitions: map[string]string{}}
	for _, e := range elements {
		r.definitions[e.key()] = describe(e)
	}
	return r
}

// encode returns the release as lines of "key = definition", with field numbers in ascending order.
func (r *release) encode() []byte {
	keys := slices.SortedFunc(maps.Keys(r.definitions), func(a, b string) int {
		return cmp.Or(cmp.Compare(ownerOf(a), ownerOf(b)), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
	text := fmt.Appendf(nil, releasedHeader, r.version)
	for _, key := range keys {
		text = fmt.Appendf(text, "%s = %s\n", key, r.definitions[key])
	}
	return text
}

func ownerOf(key string) string {
	owner, _, _ := strings.Cut(key, " ")
	return owner
}

func parseRelease(text string) (*release, error) {
	r := &release{definitions: map[string]string{}}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if key, definition, ok := strings.Cut(line, " = "); ok {
			r.definitions[key] = definition
		} else if _, err := fmt.Sscanf(line, "version %d", &r.version); err != nil && !strings.HasPrefix(line, "#") {
			return nil, fmt.Errorf("%s has the invalid line %q", releasedFile, line)
		}
	}
	return r, nil
}

// check returns an error for each released element that has changed, and for each addition to a released type that does
// not name a later cluster version. A new type needs no marks, because only an addition can refer to it. newest is the
// highest version that the build supports.
func (r *release) check(elements []element, newest int) error {
	owners := map[string]bool{}
	for key := range r.definitions {
		owners[ownerOf(key)] = true
	}
	var errs []error
	for _, e := range elements {
		_, isReleased := r.definitions[e.key()]
		switch {
		case e.since > newest:
			errs = append(errs, fmt.Errorf("%s (%s) is marked with version %d; raise version.Newest, which is %d", e.key(), e.definition, e.since, newest))
		case !isReleased && owners[e.owner] && e.since <= r.version:
			errs = append(errs, fmt.Errorf(`%[1]s (%[2]s) is added without a version; put ",since=%[3]d" in its wire tag, since:"%[3]d" `+
				`beside its toml tag, or else "since version %[3]d" in its comment`, e.key(), e.definition, r.version+1))
		}
	}
	current := newRelease(newest, elements).definitions
	for _, key := range slices.Sorted(maps.Keys(r.definitions)) {
		if now := cmp.Or(current[key], "missing"); now != r.definitions[key] && r.definitions[key] != noFields {
			errs = append(errs, fmt.Errorf("%s was released as %s, and is now %s; restore it or, if only a Go name has changed, edit %s",
				key, r.definitions[key], now, releasedFile))
		}
	}
	return errors.Join(errs...)
}
