package dataparser

import (
	"slices"
	"strings"
)

// leaf is a value with its position in a record. As in Slurm's parser tables, path lists the
// enclosing objects and the key, separated by slashes.
type leaf struct {
	path  string
	write func(w *Writer, key string)
}

// writeLeaves writes the values, nested according to their paths. Each object is placed where its
// first value appears in list.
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
