package control

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
)

// assocMgrFilter selects the records that "scontrol show assoc_mgr" prints.
type assocMgrFilter struct{ accounts, users, qos, kinds []string }

// parseAssocMgrFilter parses the users=, accounts=, qos= and flags= arguments. It prints an error
// if one is invalid.
func parseAssocMgrFilter(in *cli.Invocation, args []string) (f assocMgrFilter, ok bool) {
	for _, w := range args {
		name, value, _ := strings.Cut(w, "=")
		if value == "" {
			fmt.Fprintf(in.Stderr, "No value given for option %s\n", w)
			return f, false
		}
		list := strings.Split(value, ",")
		switch {
		case abbreviates(name, "accounts", 1):
			f.accounts = list
		case abbreviates(name, "flags", 1):
			for _, kind := range []string{"users", "assoc", "qos"} {
				if strings.Contains(strings.ToLower(value), kind) {
					f.kinds = append(f.kinds, kind)
				}
			}
			if f.kinds == nil {
				fmt.Fprintf(in.Stderr, "invalid flag '%s', valid options are 'Assoc, QOS, and/or Users'\n", value)
				return f, false
			}
		case abbreviates(name, "qos", 1):
			f.qos = list
		case abbreviates(name, "users", 1):
			f.users = list
		default:
			fmt.Fprintf(in.Stderr, "invalid entity: %s for keyword:show assoc_mgr\n", w)
			return f, false
		}
	}
	return f, true
}

// matches reports whether a row passes the filter. Its first four values are the kind, account,
// user and QOS.
func (f *assocMgrFilter) matches(record []string) bool {
	allows := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	switch record[0] {
	case "users":
		return allows(f.kinds, "users") && allows(f.users, record[2])
	case "assoc":
		isAccount := record[2] == "" // as in Slurm, users= does not hide the associations of accounts
		return allows(f.kinds, "assoc") && allows(f.accounts, record[1]) && (isAccount || allows(f.users, record[2]))
	}
	return allows(f.kinds, "qos") && allows(f.qos, record[3])
}

// showAssocMgr implements "scontrol show assoc_mgr [users=] [accounts=] [qos=] [flags=]".
func showAssocMgr(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	f, ok := parseAssocMgrFilter(in, args)
	if !ok {
		return 1
	}
	table, ok, code := in.FetchTable("manager")
	if !ok {
		return code
	}
	table.Rows = slices.DeleteFunc(table.Rows, func(r api.TableRow) bool { return !f.matches(r.Values) })
	uids := uidReplacer(table)
	fmt.Fprintln(in.Stdout, "Current Association Manager state")
	gap, join := "\n", "\n    "
	if o.oneliner {
		gap = ""
		join = " "
	}
	for _, section := range []struct{ kind, title, none string }{
		{"users", "User Records", "No users currently cached in Slurm."}, {"assoc", "Association Records", "No associations currently cached in Slurm."},
		{"qos", "QOS Records", "No QOS currently cached in Slurm."},
	} {
		var records []string
		for _, r := range table.Rows {
			if r.Values[0] == section.kind {
				records = append(records, strings.Join(r.Values[4:], join))
			}
		}
		switch {
		case records != nil:
			fmt.Fprintf(in.Stdout, "%s%s\n%s%s\n", gap, section.title, gap, uids.Replace(strings.Join(records, "\n")))
		case f.kinds == nil || slices.Contains(f.kinds, section.kind):
			fmt.Fprintf(in.Stdout, "%s%s\n%s", gap, section.none, gap)
		}
	}
	return 0
}

// showAssocMgrUnfiltered adapts showAssocMgr to the signature of Entity.Show.
func showAssocMgrUnfiltered(in *cli.Invocation, o *ScontrolOptions, _ string) int {
	return showAssocMgr(in, o, nil)
}

// uidReplacer returns a replacer that turns "name()" into "name(uid)" using this host's user
// database. Unknown users get 4294967294.
func uidReplacer(table *api.Table) *strings.Replacer {
	var names []string
	for _, r := range table.Rows {
		if r.Values[2] != "" && !slices.Contains(names, r.Values[2]) {
			names = append(names, r.Values[2])
		}
	}
	var pairs []string
	if len(names) > 0 {
		out, _ := exec.Command("getent", append([]string{"passwd", "--"}, names...)...).Output() // fails if any user is unknown, but prints the others
		for line := range strings.Lines(string(out)) {
			if f := strings.Split(line, ":"); len(f) > 2 {
				pairs = append(pairs, f[0]+"()", f[0]+"("+f[2]+")")
			}
		}
	}
	return strings.NewReplacer(append(pairs, "()", "(4294967294)")...)
}
