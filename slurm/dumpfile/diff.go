package dumpfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/accounting"
	"muster/internal/english"
)

// Diff describes how next differs from old, with the names and units of a dump file. There is a line for
// each record that is added (+) or deleted (-), and for each option that changes (~).
func Diff(old, next *accounting.Registry) []string {
	var lines []string
	addLine := func(format string, args ...any) {
		lines = append(lines, english.Printable(fmt.Sprintf(format, args...)))
	}
	before, after := describe(old), describe(next)
	for _, name := range sortedKeys(before, after) {
		from, to := before[name], after[name]
		switch {
		case to == nil:
			addLine("- %s", name)
		case from == nil:
			var list []string
			for _, option := range sortedKeys(from, to) {
				list = append(list, option+"="+to[option])
			}
			addLine("+ %s: %s", name, cmp.Or(strings.Join(list, " "), none))
		default:
			for _, option := range sortedKeys(from, to) {
				if from[option] != to[option] {
					addLine("~ %s: %s: %s -> %s", name, option, cmp.Or(from[option], none), cmp.Or(to[option], none))
				}
			}
		}
	}
	return lines
}

// none is displayed for an unset value.
const none = "(none)"

// describe returns the values of each record's options, by the record's kind and name.
func describe(registry *accounting.Registry) map[string]map[string]string {
	records := map[string]map[string]string{}
	add := func(name string, list []Option) {
		records[name] = map[string]string{}
		for _, o := range list {
			if o.Value != "" {
				records[name][o.Name] = o.Value
			}
		}
	}
	for _, q := range registry.QOS {
		add("QOS "+q.Name, QOSOptions(q))
	}
	for _, r := range registry.Resources {
		add("resource "+r.LicenseName(), append(resourceOptions(r), Option{Name: "LastConsumed", Value: fmt.Sprint(r.LastConsumed)}))
	}
	for _, u := range registry.Users {
		add("user "+u.Name, userOptions(u, nil))
	}
	for _, a := range registry.Assocs {
		o := options(AssociationOptions(a))
		if a.User == "" {
			account := registry.Account(a.Account)
			o = append(o, accountOptions(account)...)
			o.add("Parent", a.Parent)
			o.add("Coordinators", strings.Join(account.Coordinators, ","))
		}
		add(a.String(), o)
	}
	return records
}

func sortedKeys[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
