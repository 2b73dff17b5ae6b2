// Package dumpfile reads and writes the file format of sacctmgr dump and sacctmgr load
// (sacctmgr(1), "FLAT FILE DUMP AND LOAD"). A file has one Line for each QOS, followed by the tree
// of accounts and their users.
package dumpfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api/slurm"
)

// Line is one record of a dump file.
type Line struct {
	Number  int    // 1-based line number; 0 if not parsed from a file
	Kind    string // QOS, Cluster, Parent, Account or User
	Name    string
	Options []Option
}

// Option is a field of a record that has a non-default value.
type Option struct {
	Name, Value string
	quoted      bool
}

// Lines returns the dump of a registry, in file order.
func Lines(registry *accounting.Registry, cluster string) []Line {
	var out []Line
	for _, q := range registry.QOS {
		out = append(out, Line{Kind: "QOS", Name: q.Name, Options: qosOptions(q)})
	}
	root := registry.Assoc(accounting.RootAccount, "", "")
	if root == nil {
		return out
	}
	out = append(out, Line{Kind: "Cluster", Name: cluster, Options: AssociationOptions(root)})
	children := registry.Tree()
	coordinates := map[string][]string{}
	for _, a := range registry.Accounts {
		for _, user := range a.Coordinators {
			coordinates[user] = append(coordinates[user], a.Name)
		}
	}
	for level := []string{accounting.RootAccount}; len(level) > 0; level = level[1:] {
		list := children[level[0]]
		if len(list) == 0 {
			continue
		}
		out = append(out, Line{Kind: "Parent", Name: level[0]})
		for _, a := range list {
			if a.User != "" {
				out = append(out, userLine(registry, a, coordinates[a.User]))
				continue
			}
			out = append(out, accountLine(registry, a))
			level = append(level, a.Account)
		}
	}
	return out
}

// String formats the line without a trailing newline.
func (l *Line) String() string {
	var s strings.Builder
	fmt.Fprintf(&s, "%s - '%s'", l.Kind, l.Name)
	for _, o := range l.Options {
		v := o.Value
		if o.quoted {
			// An apostrophe would close the quotes.
			v = "'" + strings.ReplaceAll(v, "'", "`") + "'"
		}
		fmt.Fprintf(&s, ":%s=%s", o.Name, v)
	}
	return s.String()
}

// options builds a list of options, skipping unset values.
type options []Option

func (o *options) addQuoted(name, value string) {
	if value != "" {
		*o = append(*o, Option{name, value, true})
	}
}

func (o *options) add(name, value string) {
	if value != "" {
		*o = append(*o, Option{name, value, false})
	}
}

func (o *options) addBound(name string, b accounting.Bound) {
	if n, ok := b.Get(); ok {
		o.add(name, strconv.FormatUint(n, 10))
	}
}

// addFactor adds a value stored in thousandths, formatted with six decimals.
func (o *options) addFactor(name string, b accounting.Bound) {
	if n, ok := b.Get(); ok {
		o.add(name, fmt.Sprintf("%d.%03d000", n/1000, n%1000))
	}
}

func qosOptions(q *accounting.QOS) []Option {
	var o options
	l := &q.Limits
	o.addQuoted("Description", q.Description)
	o.addQuoted("Flags", q.Flags.String())
	if q.GraceTime > 0 {
		o.add("GraceTime", strconv.FormatUint(uint64(q.GraceTime), 10))
	}
	o.addBound("GrpJobs", l.GrpJobs)
	o.addBound("GrpJobsAccrue", l.GrpJobsAccrue)
	o.addBound("GrpSubmitJobs", l.GrpSubmit)
	o.add("GrpTRES", FormatTRESSorted(l.GrpTRES))
	o.add("GrpTRESMins", FormatTRESSorted(l.GrpTRESMins))
	o.add("GrpTRESRunMins", FormatTRESSorted(l.GrpTRESRunMins))
	o.addBound("GrpWall", l.GrpWall)
	o.addFactor("LimitFactor", q.LimitFactor)
	o.addBound("MaxJobsAccruePA", q.PerAccount.JobsAccrue)
	o.addBound("MaxJobsAccruePU", q.PerUser.JobsAccrue)
	o.addBound("MaxJobsPA", q.PerAccount.Jobs)
	o.addBound("MaxJobsPU", q.PerUser.Jobs)
	o.addBound("MaxSubmitJobsPA", q.PerAccount.Submit)
	o.addBound("MaxSubmitJobsPU", q.PerUser.Submit)
	o.add("MaxTRESMinsPerJob", FormatTRESSorted(l.MaxTRESMins))
	o.add("MaxTRESPerAccount", FormatTRESSorted(q.PerAccount.TRES))
	o.add("MaxTRESPerJob", FormatTRESSorted(l.MaxTRES))
	o.add("MaxTRESPerNode", FormatTRESSorted(l.MaxTRESPerNode))
	o.add("MaxTRESPerUser", FormatTRESSorted(q.PerUser.TRES))
	o.add("MaxTRESRunMinsPerAccount", FormatTRESSorted(q.PerAccount.TRESRunMins))
	o.add("MaxTRESRunMinsPerUser", FormatTRESSorted(q.PerUser.TRESRunMins))
	o.addBound("MaxWallDurationPerJob", l.MaxWall)
	o.addBound("MinPrioThresh", l.MinPrio)
	o.add("MinTRESPerJob", FormatTRESSorted(q.MinTRES))
	o.addQuoted("Preempt", strings.Join(q.Preempt, ","))
	if text := q.PreemptModeString(); text != "cluster" {
		o.addQuoted("PreemptMode", text)
	}
	o.addBound("PreemptExemptTime", q.PreemptExemptTime)
	if q.Priority > 0 {
		o.add("Priority", strconv.FormatUint(uint64(q.Priority), 10))
	}
	if n, ok := q.UsageFactor.Get(); ok && n != 1000 {
		o.addFactor("UsageFactor", q.UsageFactor)
	}
	if n, ok := q.UsageThreshold.Get(); ok {
		o.add("UsageThreshold", fmt.Sprintf("%d.%06d", n/1_000_000, n%1_000_000))
	}
	return o
}

// AssociationOptions returns the options set on an association itself, without inherited ones.
func AssociationOptions(a *accounting.Association) []Option {
	var o options
	l := &a.Limits
	o.addQuoted("Comment", a.Comment)
	o.addQuoted("DefaultQOS", a.DefaultQOS)
	o.add("Fairshare", strconv.FormatUint(uint64(a.Shares), 10))
	o.add("GrpTRESMins", FormatTRESSorted(l.GrpTRESMins))
	o.add("GrpTRESRunMins", FormatTRESSorted(l.GrpTRESRunMins))
	o.add("GrpTRES", FormatTRESSorted(l.GrpTRES))
	o.addBound("GrpJobs", l.GrpJobs)
	o.addBound("GrpJobsAccrue", l.GrpJobsAccrue)
	o.addBound("GrpSubmitJobs", l.GrpSubmit)
	o.addBound("GrpWall", l.GrpWall)
	o.add("GuaranteedTRES", FormatTRESSorted(a.GuaranteedTRES))
	o.add("MaxTRESMinsPerJob", FormatTRESSorted(l.MaxTRESMins))
	o.add("MaxTRESPerJob", FormatTRESSorted(l.MaxTRES))
	o.add("MaxTRESPerNode", FormatTRESSorted(l.MaxTRESPerNode))
	o.addBound("MaxJobs", l.MaxJobs)
	o.addBound("MaxJobsAccrue", l.MaxJobsAccrue)
	o.addBound("MaxSubmitJobs", l.MaxSubmit)
	o.addBound("MaxWallDurationPerJob", l.MaxWall)
	o.addBound("MinPrioThresh", l.MinPrio)
	o.addBound("Priority", a.Priority)
	o.addQuoted("QOS", strings.Join(a.QOS, ","))
	return o
}

func accountLine(registry *accounting.Registry, a *accounting.Association) Line {
	var o options
	if account := registry.Account(a.Account); account != nil {
		o.addQuoted("Description", account.Description)
		o.addQuoted("Organization", account.Organization)
		if account.UsersAreCoords {
			o.addQuoted("Flags", "UsersAreCoords")
		}
	}
	return Line{Kind: "Account", Name: a.Account, Options: append(o, AssociationOptions(a)...)}
}

func userLine(registry *accounting.Registry, a *accounting.Association, coordinates []string) Line {
	var o options
	o.addQuoted("Partition", a.Partition)
	if u := registry.User(a.User); u != nil {
		o.addQuoted("DefaultAccount", u.DefaultAccount)
		o.addQuoted("DefaultWCKey", u.DefaultWCKey)
		o.addQuoted("WCKeys", strings.Join(u.WCKeys, ","))
		if u.Admin != accounting.AdminNone {
			o.addQuoted("AdminLevel", u.Admin.String())
		}
		o.addQuoted("Coordinator", strings.Join(coordinates, ","))
	}
	return Line{Kind: "User", Name: a.User, Options: append(o, AssociationOptions(a)...)}
}

// FormatTRES formats a TRES list in Slurm's order, with the built-in TRES first.
func FormatTRES(l accounting.TRESList) string {
	var out []string
	add := func(a accounting.TRESCount) {
		text := strconv.FormatUint(a.Count, 10)
		if a.Name == "mem" {
			text = slurm.FormatSize(a.Count, slurm.Mega)
		}
		out = append(out, a.Name+"="+text)
	}
	first := []string{"cpu", "mem", "energy", "node", "billing"}
	for _, name := range first {
		if n, ok := l.Get(name); ok {
			add(accounting.TRESCount{Name: name, Count: n})
		}
	}
	for _, a := range l {
		if !slices.Contains(first, a.Name) {
			add(a)
		}
	}
	return strings.Join(out, ",")
}

// FormatTRESSorted is like FormatTRES but sorts by name, as listings and dumps do for limits.
func FormatTRESSorted(l accounting.TRESList) string {
	items := strings.Split(FormatTRES(l), ",")
	slices.Sort(items)
	return strings.Join(items, ",")
}
