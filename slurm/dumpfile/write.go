// Package dumpfile reads and writes the file format of sacctmgr dump and sacctmgr load
// (sacctmgr(1), "FLAT FILE DUMP AND LOAD"). A file has one Line for each QOS, followed by the tree
// of accounts and their users.
package dumpfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"muster/accounting"
	"muster/slurm"
)

// Line is one record of a dump file.
type Line struct {
	Number  int    // 1-based line number; 0 if not parsed from a file
	Kind    string // QOS, Cluster, Parent, Account, User, or Resource, which Slurm lacks
	Name    string
	Options []Option
}

// Option is a field of a record that has a non-default value.
type Option struct {
	Name, Value string
	quoted      bool
}

// Lines returns the dump of a registry, in file order. It holds all settings, including some that Slurm's
// dumps omit: resources, users without associations, and the fields of the root account.
func Lines(registry *accounting.Registry, cluster string) []Line {
	var out []Line
	for _, q := range registry.QOS {
		out = append(out, Line{Kind: "QOS", Name: q.Name, Options: QOSOptions(q)})
	}
	for _, r := range registry.Resources {
		out = append(out, Line{Kind: "Resource", Name: r.Name, Options: resourceOptions(r)})
	}
	root := registry.Assoc(accounting.RootAccount, "", "")
	if root == nil {
		return out
	}
	out = append(out, Line{Kind: "Cluster", Name: cluster, Options: clusterOptions(registry.Account(root.Account), root)})
	isAssociated := map[string]bool{}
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
				isAssociated[a.User] = true
				out = append(out, userLine(registry, a, coordinates[a.User]))
				continue
			}
			out = append(out, accountLine(registry, a))
			level = append(level, a.Account)
		}
	}
	for _, u := range registry.Users {
		if !isAssociated[u.Name] {
			o := userOptions(u, coordinates[u.Name])
			o.addQuoted("Association", "none")
			out = append(out, Line{Kind: "User", Name: u.Name, Options: o})
		}
	}
	return out
}

// String formats the line without a trailing newline.
func (l *Line) String() string {
	var s strings.Builder
	fmt.Fprintf(&s, "%s - %s", l.Kind, quote(l.Name))
	for _, o := range l.Options {
		v := o.Value
		if o.quoted {
			v = quote(v)
		}
		fmt.Fprintf(&s, ":%s=%s", o.Name, v)
	}
	return s.String()
}

// Add appends an option with any text as its value, unless that is empty.
func (l *Line) Add(name, value string) { (*options)(&l.Options).addQuoted(name, value) }

// quote returns text in single quotes. Slurm's format has no way to write control characters or
// surrounding spaces, so such a text becomes $ and a Go string literal without inner quotation marks.
func quote(text string) string {
	if text == strings.TrimSpace(text) && !strings.ContainsFunc(text, unicode.IsControl) {
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	}
	literal := strconv.Quote(text)
	return `$"` + strings.ReplaceAll(literal[1:len(literal)-1], `\"`, `\x22`) + `"`
}

// options builds a list of options, skipping unset values.
type options []Option

func (o *options) addQuoted(name, value string) {
	if value != "" {
		*o = append(*o, Option{name, value, true})
	}
}

// addEvenIfEmpty is for an option whose default is not empty.
func (o *options) addEvenIfEmpty(name, value string) { *o = append(*o, Option{name, value, true}) }

func (o *options) add(name, value string) {
	if value != "" {
		*o = append(*o, Option{name, value, false})
	}
}

// QOSOptions returns the options of a QOS that differ from the defaults.
func QOSOptions(q *accounting.QOS) []Option {
	var o options
	l := &q.Limits
	o.addEvenIfEmpty("Description", q.Description)
	o.addQuoted("Flags", q.Flags.String())
	if q.GraceTime > 0 {
		o.add("GraceTime", strconv.FormatUint(uint64(q.GraceTime), 10))
	}
	o.add("GrpJobs", slurm.FormatBound(l.GrpJobs))
	o.add("GrpJobsAccrue", slurm.FormatBound(l.GrpJobsAccrue))
	o.add("GrpSubmitJobs", slurm.FormatBound(l.GrpSubmit))
	o.add("GrpTRES", formatTRES(l.GrpTRES))
	o.add("GrpTRESMins", formatTRES(l.GrpTRESMins))
	o.add("GrpTRESRunMins", formatTRES(l.GrpTRESRunMins))
	o.add("GrpWall", slurm.FormatBound(l.GrpWall))
	o.add("LimitFactor", slurm.FormatThousandths(q.LimitFactor))
	o.add("MaxJobsAccruePA", slurm.FormatBound(q.PerAccount.JobsAccrue))
	o.add("MaxJobsAccruePU", slurm.FormatBound(q.PerUser.JobsAccrue))
	o.add("MaxJobsPA", slurm.FormatBound(q.PerAccount.Jobs))
	o.add("MaxJobsPU", slurm.FormatBound(q.PerUser.Jobs))
	o.add("MaxSubmitJobsPA", slurm.FormatBound(q.PerAccount.Submit))
	o.add("MaxSubmitJobsPU", slurm.FormatBound(q.PerUser.Submit))
	o.add("MaxTRESMinsPerJob", formatTRES(l.MaxTRESMins))
	o.add("MaxTRESPerAccount", formatTRES(q.PerAccount.TRES))
	o.add("MaxTRESPerJob", formatTRES(l.MaxTRES))
	o.add("MaxTRESPerNode", formatTRES(l.MaxTRESPerNode))
	o.add("MaxTRESPerUser", formatTRES(q.PerUser.TRES))
	o.add("MaxTRESRunMinsPerAccount", formatTRES(q.PerAccount.TRESRunMins))
	o.add("MaxTRESRunMinsPerUser", formatTRES(q.PerUser.TRESRunMins))
	o.add("MaxWallDurationPerJob", slurm.FormatBound(l.MaxWall))
	o.add("MinPrioThresh", slurm.FormatBound(l.MinPrio))
	o.add("MinTRESPerJob", formatTRES(q.MinTRES))
	o.addQuoted("Preempt", strings.Join(q.Preempt, ","))
	if text := q.PreemptModeString(); text != "cluster" {
		o.addQuoted("PreemptMode", text)
	}
	o.add("PreemptExemptTime", slurm.FormatBound(q.PreemptExemptTime))
	if q.Priority > 0 {
		o.add("Priority", strconv.FormatUint(uint64(q.Priority), 10))
	}
	if n, ok := q.UsageFactor.Get(); ok && n != 1000 {
		o.add("UsageFactor", slurm.FormatThousandths(q.UsageFactor))
	}
	o.add("UsageThreshold", slurm.FormatMillionths(q.UsageThreshold))
	return o
}

// AssociationOptions returns the options set on an association itself, without inherited ones.
func AssociationOptions(a *accounting.Association) []Option {
	var o options
	l := &a.Limits
	o.add("BudgetHours", accounting.FormatBudget(l.Budget))
	o.add("BudgetPeriod", l.BudgetPeriod.String())
	o.addQuoted("Comment", a.Comment)
	o.addQuoted("DefaultQOS", a.DefaultQOS)
	o.add("Fairshare", strconv.FormatUint(uint64(a.Shares), 10))
	o.addQuoted("Groups", strings.Join(a.Groups, ","))
	o.add("GrpTRESMins", formatTRES(l.GrpTRESMins))
	o.add("GrpTRESRunMins", formatTRES(l.GrpTRESRunMins))
	o.add("GrpTRES", formatTRES(l.GrpTRES))
	o.add("GrpJobs", slurm.FormatBound(l.GrpJobs))
	o.add("GrpJobsAccrue", slurm.FormatBound(l.GrpJobsAccrue))
	o.add("GrpSubmitJobs", slurm.FormatBound(l.GrpSubmit))
	o.add("GrpWall", slurm.FormatBound(l.GrpWall))
	o.add("GuaranteedTRES", formatTRES(a.GuaranteedTRES))
	o.add("MaxTRESMinsPerJob", formatTRES(l.MaxTRESMins))
	o.add("MaxTRESPerJob", formatTRES(l.MaxTRES))
	o.add("MaxTRESPerNode", formatTRES(l.MaxTRESPerNode))
	o.add("MaxJobs", slurm.FormatBound(l.MaxJobs))
	o.add("MaxJobsAccrue", slurm.FormatBound(l.MaxJobsAccrue))
	o.add("MaxSubmitJobs", slurm.FormatBound(l.MaxSubmit))
	o.add("MaxWallDurationPerJob", slurm.FormatBound(l.MaxWall))
	o.add("MinPrioThresh", slurm.FormatBound(l.MinPrio))
	o.add("Priority", slurm.FormatBound(a.Priority))
	o.addQuoted("QOS", strings.Join(a.QOS, ","))
	return o
}

// resourceOptions omits LastConsumed, which is a measurement.
func resourceOptions(r *accounting.Resource) options {
	var o options
	o.addEvenIfEmpty("Server", r.Server)
	o.addQuoted("ServerType", r.ServerType)
	o.addQuoted("Description", r.Description)
	o.add("Count", strconv.FormatUint(uint64(r.Count), 10))
	o.add("Allowed", slurm.FormatBound(r.Allowed))
	if r.Absolute {
		o.addQuoted("Flags", "Absolute")
	}
	return o
}

func clusterOptions(account *accounting.Account, root *accounting.Association) options {
	defaults := accountOptions(accounting.NewRegistry().Account(accounting.RootAccount))
	o := slices.DeleteFunc(accountOptions(account), func(x Option) bool { return slices.Contains(defaults, x) })
	o = append(o, AssociationOptions(root)...)
	if len(root.QOS) == 0 {
		o.addEvenIfEmpty("QOS", "")
	}
	return o
}

func accountOptions(a *accounting.Account) options {
	var o options
	o.addEvenIfEmpty("Description", a.Description)
	o.addEvenIfEmpty("Organization", a.Organization)
	if a.UsersAreCoords {
		o.addQuoted("Flags", "UsersAreCoords")
	}
	return o
}

func accountLine(registry *accounting.Registry, a *accounting.Association) Line {
	return Line{Kind: "Account", Name: a.Account, Options: append(accountOptions(registry.Account(a.Account)), AssociationOptions(a)...)}
}

func userOptions(u *accounting.User, coordinates []string) options {
	var o options
	o.addEvenIfEmpty("DefaultAccount", u.DefaultAccount)
	if len(u.WCKeys) > 0 {
		o.addEvenIfEmpty("DefaultWCKey", u.DefaultWCKey)
		o.addQuoted("WCKeys", strings.Join(u.WCKeys, ","))
	}
	if u.Admin != accounting.AdminNone {
		o.addQuoted("AdminLevel", u.Admin.String())
	}
	o.addQuoted("Coordinator", strings.Join(coordinates, ","))
	return o
}

func userLine(registry *accounting.Registry, a *accounting.Association, coordinates []string) Line {
	var o options
	o.addQuoted("Partition", a.Partition)
	o = append(o, userOptions(registry.User(a.User), coordinates)...)
	return Line{Kind: "User", Name: a.User, Options: append(o, AssociationOptions(a)...)}
}

// formatTRES formats limits as sacctmgr shows them, except that memory is in plain MB where the
// display would round it.
func formatTRES(l accounting.TRESList) string {
	return slurm.JoinTRES(slurm.SortTRESLimits(l), func(name string, n uint64) string {
		shown := slurm.FormatTRESCount(name, n)
		if parsed, err := slurm.ParseSize(shown, slurm.Mega); err != nil || parsed != n {
			return strconv.FormatUint(n, 10)
		}
		return shown
	})
}
