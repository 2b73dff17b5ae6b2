// Package dumpfile reads and writes the text form of who may use what, as sacctmgr
// dump writes it and sacctmgr load reads it: a line for each QOS, then the tree of
// accounts with their users (sacctmgr(1), "FLAT FILE DUMP AND LOAD").
package dumpfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api/slurm"
)

// Line is one record of a file: what it is, its name, and its options.
type Line struct {
	Number  int    // in the file, from 1; 0 if it was made, not read
	Kind    string // QOS, Cluster, Parent, Account or User
	Name    string
	Options []Option
}

// Option is a field of a record that is not at its default.
type Option struct {
	Name, Value string
	quoted      bool
}

// Lines are the records of a book in the order of the file.
func Lines(b *accounting.Registry, cluster string) []Line {
	var out []Line
	for _, q := range b.QOS {
		out = append(out, Line{Kind: "QOS", Name: q.Name, Options: ofQOS(q)})
	}
	top := b.Assoc(accounting.RootAccount, "", "")
	if top == nil {
		return out
	}
	out = append(out, Line{Kind: "Cluster", Name: cluster, Options: OfAssociation(top)})
	below := b.Tree()
	coordinates := map[string][]string{}
	for _, a := range b.Accounts {
		for _, user := range a.Coordinators {
			coordinates[user] = append(coordinates[user], a.Name)
		}
	}
	for level := []string{accounting.RootAccount}; len(level) > 0; level = level[1:] {
		list := below[level[0]]
		if len(list) == 0 {
			continue
		}
		out = append(out, Line{Kind: "Parent", Name: level[0]})
		for _, a := range list {
			if a.User != "" {
				out = append(out, ofUser(b, a, coordinates[a.User]))
				continue
			}
			out = append(out, ofAccount(b, a))
			level = append(level, a.Account)
		}
	}
	return out
}

// String is the line as it stands in a file, without its end.
func (l *Line) String() string {
	var s strings.Builder
	fmt.Fprintf(&s, "%s - '%s'", l.Kind, l.Name)
	for _, o := range l.Options {
		v := o.Value
		if o.quoted {
			// An apostrophe would end the text.
			v = "'" + strings.ReplaceAll(v, "'", "`") + "'"
		}
		fmt.Fprintf(&s, ":%s=%s", o.Name, v)
	}
	return s.String()
}

// options collects those that are set.
type options []Option

func (o *options) text(name, value string) {
	if value != "" {
		*o = append(*o, Option{name, value, true})
	}
}

func (o *options) plain(name, value string) {
	if value != "" {
		*o = append(*o, Option{name, value, false})
	}
}

func (o *options) bound(name string, b accounting.Bound) {
	if n, ok := b.Get(); ok {
		o.plain(name, strconv.FormatUint(n, 10))
	}
}

// factor writes thousandths.
func (o *options) factor(name string, b accounting.Bound) {
	if n, ok := b.Get(); ok {
		o.plain(name, fmt.Sprintf("%d.%03d000", n/1000, n%1000))
	}
}

func ofQOS(q *accounting.QOS) []Option {
	var o options
	l := &q.Limits
	o.text("Description", q.Description)
	o.text("Flags", q.Flags.String())
	if q.GraceTime > 0 {
		o.plain("GraceTime", strconv.FormatUint(uint64(q.GraceTime), 10))
	}
	o.bound("GrpJobs", l.GrpJobs)
	o.bound("GrpJobsAccrue", l.GrpJobsAccrue)
	o.bound("GrpSubmitJobs", l.GrpSubmit)
	o.plain("GrpTRES", Sorted(l.GrpTRES))
	o.plain("GrpTRESMins", Sorted(l.GrpTRESMins))
	o.plain("GrpTRESRunMins", Sorted(l.GrpTRESRunMins))
	o.bound("GrpWall", l.GrpWall)
	o.factor("LimitFactor", q.LimitFactor)
	o.bound("MaxJobsAccruePA", q.PerAccount.JobsAccrue)
	o.bound("MaxJobsAccruePU", q.PerUser.JobsAccrue)
	o.bound("MaxJobsPA", q.PerAccount.Jobs)
	o.bound("MaxJobsPU", q.PerUser.Jobs)
	o.bound("MaxSubmitJobsPA", q.PerAccount.Submit)
	o.bound("MaxSubmitJobsPU", q.PerUser.Submit)
	o.plain("MaxTRESMinsPerJob", Sorted(l.MaxTRESMins))
	o.plain("MaxTRESPerAccount", Sorted(q.PerAccount.TRES))
	o.plain("MaxTRESPerJob", Sorted(l.MaxTRES))
	o.plain("MaxTRESPerNode", Sorted(l.MaxTRESPerNode))
	o.plain("MaxTRESPerUser", Sorted(q.PerUser.TRES))
	o.plain("MaxTRESRunMinsPerAccount", Sorted(q.PerAccount.TRESRunMins))
	o.plain("MaxTRESRunMinsPerUser", Sorted(q.PerUser.TRESRunMins))
	o.bound("MaxWallDurationPerJob", l.MaxWall)
	o.bound("MinPrioThresh", l.MinPrio)
	o.plain("MinTRESPerJob", Sorted(q.MinTRES))
	o.text("Preempt", strings.Join(q.Preempt, ","))
	if text := q.PreemptText(); text != "cluster" {
		o.text("PreemptMode", text)
	}
	o.bound("PreemptExemptTime", q.Exempt)
	if q.Priority > 0 {
		o.plain("Priority", strconv.FormatUint(uint64(q.Priority), 10))
	}
	if n, ok := q.UsageFactor.Get(); ok && n != 1000 {
		o.factor("UsageFactor", q.UsageFactor)
	}
	if n, ok := q.UsageThreshold.Get(); ok {
		o.plain("UsageThreshold", fmt.Sprintf("%d.%06d", n/1_000_000, n%1_000_000))
	}
	return o
}

// OfAssociation lists what an association has of its own.
func OfAssociation(a *accounting.Association) []Option {
	var o options
	l := &a.Limits
	o.text("DefaultQOS", a.Default)
	o.plain("Fairshare", strconv.FormatUint(uint64(a.Shares), 10))
	o.plain("GrpTRESMins", Sorted(l.GrpTRESMins))
	o.plain("GrpTRESRunMins", Sorted(l.GrpTRESRunMins))
	o.plain("GrpTRES", Sorted(l.GrpTRES))
	o.bound("GrpJobs", l.GrpJobs)
	o.bound("GrpJobsAccrue", l.GrpJobsAccrue)
	o.bound("GrpSubmitJobs", l.GrpSubmit)
	o.bound("GrpWall", l.GrpWall)
	o.plain("MaxTRESMinsPerJob", Sorted(l.MaxTRESMins))
	o.plain("MaxTRESPerJob", Sorted(l.MaxTRES))
	o.plain("MaxTRESPerNode", Sorted(l.MaxTRESPerNode))
	o.bound("MaxJobs", l.MaxJobs)
	o.bound("MaxJobsAccrue", l.MaxJobsAccrue)
	o.bound("MaxSubmitJobs", l.MaxSubmit)
	o.bound("MaxWallDurationPerJob", l.MaxWall)
	o.bound("MinPrioThresh", l.MinPrio)
	o.bound("Priority", a.Priority)
	o.text("QOS", strings.Join(a.QOS, ","))
	return o
}

func ofAccount(b *accounting.Registry, a *accounting.Association) Line {
	var o options
	if account := b.Account(a.Account); account != nil {
		o.text("Description", account.Description)
		o.text("Organization", account.Organization)
		if account.UsersCoordinate {
			o.text("Flags", "UsersAreCoords")
		}
	}
	return Line{Kind: "Account", Name: a.Account, Options: append(o, OfAssociation(a)...)}
}

func ofUser(b *accounting.Registry, a *accounting.Association, coordinates []string) Line {
	var o options
	o.text("Partition", a.Partition)
	if u := b.User(a.User); u != nil {
		o.text("DefaultAccount", u.Default)
		o.text("DefaultWCKey", u.DefaultWCKey)
		o.text("WCKeys", strings.Join(u.WCKeys, ","))
		if u.Admin != accounting.AdminNone {
			o.text("AdminLevel", u.Admin.String())
		}
		o.text("Coordinator", strings.Join(coordinates, ","))
	}
	return Line{Kind: "User", Name: a.User, Options: append(o, OfAssociation(a)...)}
}

// Amounts prints a list of resources in Slurm's order: those that every cluster has
// first.
func Amounts(l accounting.Amounts) string {
	var out []string
	add := func(a accounting.Amount) {
		text := strconv.FormatUint(a.Count, 10)
		if a.Name == "mem" {
			text = slurm.Size(a.Count, slurm.Mega)
		}
		out = append(out, a.Name+"="+text)
	}
	first := []string{"cpu", "mem", "energy", "node", "billing"}
	for _, name := range first {
		if n, ok := l.Get(name); ok {
			add(accounting.Amount{Name: name, Count: n})
		}
	}
	for _, a := range l {
		if !slices.Contains(first, a.Name) {
			add(a)
		}
	}
	return strings.Join(out, ",")
}

// Sorted is Amounts by name, as listings and dumps have limits.
func Sorted(l accounting.Amounts) string {
	items := strings.Split(Amounts(l), ",")
	slices.Sort(items)
	return strings.Join(items, ",")
}
