package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
)

// listEdit is a parsed assignment to a list option, such as qos=a,b, qos+=a or qos=+a,-b.
type listEdit struct {
	replace bool // the items replace the list instead of changing it
	items   []listItem
}

// listItem is one name of a listEdit.
type listItem struct {
	name   string
	remove bool
}

// parseListEdit parses the value of a list option. A sign before a name means the same as += or -=
// and takes precedence over them. As in Slurm, a plain = cannot mix signed and unsigned names.
func parseListEdit(p api.Pair) (listEdit, error) { return newListEdit(p, splitNames(p.Value)) }

// newListEdit is parseListEdit for a value that has been split.
func newListEdit(p api.Pair, names []string) (listEdit, error) {
	var edit listEdit
	relative := 0
	for _, name := range names {
		op := p.Op
		if name[0] == '+' || name[0] == '-' {
			op = name[:1]
			name = name[1:]
		}
		if op != "" {
			relative++
		}
		edit.items = append(edit.items, listItem{name: name, remove: op == "-"})
	}
	if relative > 0 && relative < len(edit.items) {
		return listEdit{}, api.Invalid(fmt.Sprintf(
			"sacctmgr: error: You can't set %s equal to something and then add or subtract from it in the same line", p.Name))
	}
	edit.replace = relative == 0 && p.Op == ""
	return edit, nil
}

// parseClearableListEdit is like parseListEdit for a list that the value -1 clears.
func parseClearableListEdit(p api.Pair) (listEdit, error) {
	if strings.TrimSpace(p.Value) == "-1" {
		p.Value = ""
	}
	return parseListEdit(p)
}

// apply returns the edited copy of list.
func (e listEdit) apply(list []string) []string {
	var out []string
	if !e.replace {
		out = slices.Clone(list)
	}
	for _, item := range e.items {
		if item.remove {
			out = slices.DeleteFunc(out, func(name string) bool { return name == item.name })
		} else if !slices.Contains(out, item.name) {
			out = append(out, item.name)
		}
	}
	return out
}

// listOption returns the full name of the list option that word abbreviates, or "".
func listOption(word string) string {
	switch {
	case isField(word, "qoslevel", 1):
		return "qos"
	case isField(word, "preempts", 7):
		return "preempt"
	case isField(word, "flags", 2):
		return "flags"
	case isField(word, "groups", 3):
		return "groups"
	}
	return ""
}

// accumulateLists turns a repeated assignment to a list into an addition, so that "qos=a qos=b"
// sets both, as in Slurm.
func accumulateLists(set []api.Pair) {
	seen := map[string]bool{}
	for i, p := range set {
		option := listOption(p.Name)
		if option != "" && seen[option] && p.Op == "" {
			set[i].Op = "+"
		}
		seen[option] = true
	}
}

// checkOperators rejects += and -= where they would act as a plain = and discard the old value.
func checkOperators(req *api.AccountingChange) error {
	for i, p := range slices.Concat(req.Where, req.Set) {
		isAssignment := i >= len(req.Where)
		isTRESList := strings.Contains(p.Name, "tres") // setTRES explains the syntax
		if p.Op == "" || isAssignment && (listOption(p.Name) != "" || isTRESList) {
			continue
		}
		return api.Invalid(fmt.Sprintf(" Invalid operator '%s=' in %s%s=%s", p.Op, p.Name, p.Op, p.Value))
	}
	return nil
}

// setQOSList replaces, extends or reduces the list of QOS that an association may use. An
// association without a list of its own keeps following its parent's, and stores the difference.
func (tx *transaction) setQOSList(a *accounting.Association, p api.Pair) error {
	edit, err := parseListEdit(p)
	if err != nil {
		return err
	}
	for i := range edit.items {
		item := &edit.items[i]
		item.name = tx.stored(qosName, item.name)
		if tx.registry.LookupQOS(item.name) == nil {
			return api.Invalid(fmt.Sprintf("%s\n%s", tx.unknownQOSError(item.name), unknownOptionError(p)))
		}
	}
	if edit.replace || !a.InheritsQOS() {
		a.QOS = edit.apply(a.QOS)
		return nil
	}
	changes := slices.Clone(a.QOS)
	for _, item := range edit.items {
		changes = slices.DeleteFunc(changes, func(change string) bool { return change[1:] == item.name })
		if item.remove {
			changes = append(changes, "-"+item.name)
		} else {
			changes = append(changes, "+"+item.name)
		}
	}
	a.QOS = changes
	return nil
}

// setFlags replaces, extends or reduces a QOS's flags.
func setFlags(q *accounting.QOS, p api.Pair) error {
	edit, err := parseClearableListEdit(p)
	if err != nil {
		return err
	}
	if edit.replace {
		q.Flags = 0
	}
	for _, item := range edit.items {
		switch f := accounting.ParseQOSFlag(item.name); {
		case f == 0:
			return stdoutError(fmt.Sprintf(" Unknown QOS flag used in:\n  '%s'\n Valid QOS flags are\n  'DenyOnLimit,EnforceUsageThreshold,PartitionMinNodes,PartitionMaxNodes,"+
				"PartitionTimeLimit,RequiresReservation,OverPartQOS,NoReserve,NoDecay,Relative,UsageFactorSafe'", p.Value))
		case item.remove:
			q.Flags &^= f
		default:
			q.Flags |= f
		}
	}
	return nil
}
