package dataparser

import (
	"slices"
	"strings"
)

// leaf is a value with its place in a record: the names of the maps that it is in, with
// slashes between them, as Slurm's parsers give them.
type leaf struct {
	path  string
	write func(w *Writer, key string)
}

// writeLeaves writes values in the maps that their paths name. A map stands where its
// first value does.
func writeLeaves(w *Writer, list []leaf) {
	for len(list) > 0 {
		name, _, inner := strings.Cut(list[0].path, "/")
		if !inner {
			list[0].write(w, name)
			list = list[1:]
			continue
		}
		var in []leaf
		list = slices.DeleteFunc(slices.Clone(list), func(l leaf) bool {
			rest, ok := strings.CutPrefix(l.path, name+"/")
			if ok {
				in = append(in, leaf{rest, l.write})
			}
			return ok
		})
		w.Map(name, func() { writeLeaves(w, in) })
	}
}
