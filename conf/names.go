package conf

import (
	"slices"

	"muster/internal/naming"
)

// Name is the name of an account, user, group, QOS or partition that a key of a file refers to.
type Name struct {
	Kind      naming.Kind
	Key, Text string
	Line      int
}

// decodeNames records the names in the value of a key. It returns the value, in which a list is split at commas as in slurm.conf.
func (d *decoder) decodeNames(path string, k *key, kind naming.Kind, raw any) any {
	if !k.isList() {
		if text, _ := raw.(string); text != "" {
			d.names = append(d.names, Name{kind, k.name, text, d.lines.lookup(path)})
		}
		return raw
	}
	list := []any{}
	for _, item := range asList(raw) {
		text, ok := item.(string)
		if !ok {
			return raw // decodeList reports it
		}
		items := naming.Split(text)
		if len(items) == 0 { // dropping it could leave an empty list, which admits everybody
			items = []string{text}
		}
		for _, name := range items {
			list = append(list, name)
			d.names = append(d.names, Name{kind, k.name, name, d.lines.lookup(path)})
		}
	}
	return list
}

// CheckNames returns an *Error that lists the names which check refuses, or nil if there are none. Like CheckDormant, it is for a
// file that no cluster has accepted yet. check is naming.Check, or a function that also accepts the names that a cluster has stored.
func (f *File) CheckNames(fileName string, check func(naming.Kind, string) error) error {
	e := &Error{Name: fileName}
	for _, n := range f.Names {
		if err := check(n.Kind, n.Text); err != nil && len(e.Problems) < maxProblems {
			e.Problems = append(e.Problems, Problem{n.Line, n.Key + ": " + err.Error()})
		}
	}
	if len(e.Problems) == 0 {
		return nil
	}
	slices.SortStableFunc(e.Problems, func(a, b Problem) int { return a.Line - b.Line })
	return e
}
