package accounts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
	"muster/job"
)

// isField tells whether a word names a field, with its least abbreviation.
func isField(word, name string, least int) bool {
	return len(word) >= least && strings.HasPrefix(name, word)
}

// qosNames are the options of a QOS as sacctmgr prints them, in its order.
var qosNames = []string{
	"Flags", "GraceTime", "GrpJobs", "GrpJobsAccrue", "GrpSubmitJobs", "GrpTRES", "GrpTRESMins", "GrpTRESRunMins", "GrpWall",
	"MaxJobsAccruePerAccount", "MaxJobsAccruePA", "MaxJobsAccruePerUser", "MaxJobsAccruePU", "MaxJobsPerAccount", "MaxJobsPerUser", "MaxSubmitJobsPerAccount", "MaxSubmitJobsPerUser",
	"MaxTRESPerAccount", "MaxTRESPerJob", "MaxTRESPerNode", "MaxTRESPerUser", "MinPrioThresh", "MinTRESPerJob", "MaxTRESMins", "MaxTRESRunMinsPerAccount", "MaxTRESRunMinsPerUser",
	"MaxWall", "Preempt", "PreemptMode", "PreemptExemptTime", "Priority", "UsageFactor", "UsageThreshold", "LimitFactor",
}

// asPrinted are the options of a new QOS with the names and in the order of qosNames;
// others stay as they were typed, at the end.
func asPrinted(set []api.Pair) []api.Pair {
	place := func(p api.Pair) int {
		i := slices.IndexFunc(qosNames, func(name string) bool {
			return strings.EqualFold(strings.TrimSuffix(name, "PerJob"), strings.TrimSuffix(p.Name, "perjob"))
		})
		return cmp.Or(i+1, len(qosNames)+1)
	}
	var out []api.Pair
	for _, p := range set {
		if isField(p.Name, "description", 1) {
			continue
		}
		if i := place(p); i <= len(qosNames) {
			p.Name = qosNames[i-1]
		}
		switch {
		case p.Name == "PreemptMode":
			p.Value = strings.ToUpper(p.Value)
		case p.Name == "Flags":
			p.Value = flagsPrinted(p.Value)
		case strings.Contains(p.Name, "TRES"):
			p.Value = amountsPrinted(p.Value)
		}
		if m, err := wallOf(p.Value); err == nil && strings.HasSuffix(p.Name, "Wall") {
			p.Value = string(slurm.AppendLimit(nil, m))
		}
		out = append(out, p)
	}
	slices.SortStableFunc(out, func(a, b api.Pair) int { return place(a) - place(b) })
	return out
}

// flagsPrinted names flags as they are listed; what is no flag stays.
func flagsPrinted(text string) string {
	var all accounting.QOSFlags
	for name := range strings.SplitSeq(text, ",") {
		f := accounting.QOSFlag(name)
		if f == 0 {
			return text
		}
		all |= f
	}
	return all.String()
}

// amountsPrinted gives memory that has no unit that of MB.
func amountsPrinted(text string) string {
	items := strings.Split(text, ",")
	for i, item := range items {
		if n, ok := strings.CutPrefix(item, "mem="); ok && n != "" && strings.Trim(n, "0123456789") == "" {
			items[i] += "M"
		}
	}
	return strings.Join(items, ",")
}

// option is a field that associations and QOS both have, by the name and the least
// abbreviation that sacctmgr takes.
type option struct {
	name  string
	least int
	bound *accounting.Bound   // a number
	wall  *accounting.Bound   // minutes
	list  *accounting.Amounts // amounts of resources
	of    string              // the only resource that is meant, as the list's name is without it
	past  bool                // it is about what was used, so that it may name energy
}

// limitOptions are the limits, in the order in which sacctmgr looks for them.
func limitOptions(l *accounting.Limits) []option {
	return []option{
		{name: "grpcpumins", least: 7, list: &l.GrpTRESMins, of: "cpu"}, {name: "grpcpurunmins", least: 7, list: &l.GrpTRESRunMins, of: "cpu"},
		{name: "grpcpus", least: 7, list: &l.GrpTRES, of: "cpu"}, {name: "grpjobs", least: 4, bound: &l.GrpJobs},
		{name: "grpjobsaccrue", least: 8, bound: &l.GrpJobsAccrue},
		{name: "grpmemory", least: 4, list: &l.GrpTRES, of: "mem"}, {name: "grpnodes", least: 4, list: &l.GrpTRES, of: "node"},
		{name: "grpsubmitjobs", least: 4, bound: &l.GrpSubmit}, {name: "grptres", least: 7, list: &l.GrpTRES},
		{name: "grptresmins", least: 8, list: &l.GrpTRESMins, past: true}, {name: "grptresrunmins", least: 8, list: &l.GrpTRESRunMins},
		{name: "grpwall", least: 4, wall: &l.GrpWall}, {name: "maxcpuminsperjob", least: 7, list: &l.MaxTRESMins, of: "cpu"},
		{name: "maxcpusperjob", least: 7, list: &l.MaxTRES, of: "cpu"}, {name: "maxnodesperjob", least: 4, list: &l.MaxTRES, of: "node"},
		{name: "minpriothreshold", least: 4, bound: &l.MinPrio},
		{name: "maxtres", least: 7, list: &l.MaxTRES}, {name: "maxtrespj", least: 9, list: &l.MaxTRES}, {name: "maxtresperjob", least: 11, list: &l.MaxTRES},
		{name: "maxtrespernode", least: 11, list: &l.MaxTRESPerNode}, {name: "maxtrespn", least: 9, list: &l.MaxTRESPerNode},
		{name: "maxtresminsperjob", least: 8, list: &l.MaxTRESMins}, {name: "maxtresminspj", least: 13, list: &l.MaxTRESMins},
		{name: "maxwalldurationperjob", least: 4, wall: &l.MaxWall},
	}
}

// setOption sets the field that a pair means; ok is false if it is none of them.
func setOption(list []option, p api.Pair) (ok bool, err error) {
	at := slices.IndexFunc(list, func(o option) bool { return isField(p.Name, o.name, o.least) })
	if at < 0 {
		return false, nil
	}
	o := &list[at]
	switch {
	case o.bound != nil:
		return true, setBound(o.bound, p)
	case o.wall != nil:
		return true, setWall(o.wall, p)
	case o.of != "":
		return true, setAmounts(o.list, api.Pair{Name: p.Name, Value: o.of + "=" + p.Value}, o.past)
	}
	return true, setAmounts(o.list, p, o.past)
}

// setAssoc sets a field of an association.
func (b *bookChange) setAssoc(a *accounting.Association, p api.Pair) error {
	own := []option{{name: "maxjobs", least: 4, bound: &a.Limits.MaxJobs}, {name: "maxjobsaccrue", least: 8, bound: &a.Limits.MaxJobsAccrue},
		{name: "maxsubmitjobs", least: 4, bound: &a.Limits.MaxSubmit}}
	if ok, err := setOption(append(own, limitOptions(&a.Limits)...), p); ok {
		return err
	}
	switch p.Name {
	case "priority", "prio":
		return setBound(&a.Priority, p)
	case "fairshare", "share", "shares":
		return setShares(a, p)
	case "qos", "qoslevel":
		return b.setAllowed(a, p)
	case "defaultqos", "defqos":
		name := strings.ToLower(p.Value)
		switch {
		case name == "-1":
			name = ""
		case b.registry.QOSNamed(name) == nil:
			return api.Invalid("You gave a bad default qos '" + name + "'.  Use 'list qos' to get complete list.")
		}
		a.Default = name
		return nil
	case "parent":
		if a.User == "" {
			a.Parent = strings.ToLower(p.Value)
			return nil
		}
	}
	return unknown(p)
}

func setShares(a *accounting.Association, p api.Pair) error {
	if strings.EqualFold(p.Value, "parent") {
		a.Shares = accounting.SharesOfParent
		return nil
	}
	n, err := strconv.ParseInt(p.Value, 10, 32)
	if err != nil || n < -1 {
		return value(p, errors.New("want a number of shares, or parent"))
	}
	a.Shares = uint32(max(n, 0))
	if n == -1 {
		a.Shares = 1
	}
	return nil
}

// setAllowed sets or changes the list of QOS.
func (b *bookChange) setAllowed(a *accounting.Association, p api.Pair) error {
	names := lower(p.Value)
	for _, n := range names {
		if b.registry.QOSNamed(strings.TrimLeft(n, "+-")) == nil {
			return api.Invalid(fmt.Sprintf("%s\n%s", b.badQOS(n), unknown(p)))
		}
	}
	if p.Op == "" {
		a.QOS = names
		return nil
	}
	list := slices.Clone(a.QOS)
	for _, n := range names {
		list = slices.DeleteFunc(list, func(s string) bool { return strings.TrimLeft(s, "+-") == n })
		relative := len(list) == 0 || strings.ContainsAny(list[0][:1], "+-")
		switch {
		case relative && (p.Op == "+" || slices.Contains(b.registry.Allowed(b.registry.Above(a)), n)):
			list = append(list, p.Op+n)
		case !relative && p.Op == "+":
			list = append(list, n)
		}
	}
	a.QOS = list
	return nil
}

// textNothingToSet is also Slurm's last word on a value that it can't read.
const textNothingToSet = " You didn't give me anything to set"

// badQOS is the refusal of a QOS that is not there.
func (b *bookChange) badQOS(name string) error {
	var known []string
	for _, q := range b.registry.QOS {
		known = append(known, q.Name)
	}
	return api.Invalid(fmt.Sprintf("sacctmgr: error: You gave a bad qos '%s'. Valid QOS's are %s", name, strings.Join(known, ",")))
}

func setAdmin(u *accounting.User, p api.Pair) error {
	switch level := strings.ToLower(p.Value); {
	case isField(level, "none", 1), level == "-1":
		u.Admin = accounting.AdminNone
	case isField(level, "operator", 1):
		u.Admin = accounting.Operator
	case isField(level, "administrator", 1):
		u.Admin = accounting.Administrator
	default:
		return value(p, errors.New("want None, Operator or Administrator"))
	}
	return nil
}

// qosOptions are the limits that only QOS have.
func qosOptions(q *accounting.QOS) []option {
	u := &q.PerUser
	a := &q.PerAccount
	return []option{
		{name: "maxcpusperuser", least: 11, list: &u.TRES, of: "cpu"}, {name: "maxcpuspu", least: 9, list: &u.TRES, of: "cpu"},
		{name: "maxjobsaccrueperaccount", least: 17, bound: &a.JobsAccrue}, {name: "maxjobsaccruepa", least: 15, bound: &a.JobsAccrue},
		{name: "maxjobsaccrueperuser", least: 17, bound: &u.JobsAccrue}, {name: "maxjobsaccruepu", least: 15, bound: &u.JobsAccrue},
		{name: "maxjobsperaccount", least: 11, bound: &a.Jobs}, {name: "maxjobspa", least: 9, bound: &a.Jobs},
		{name: "maxjobsperuser", least: 4, bound: &u.Jobs}, {name: "maxjobspu", least: 4, bound: &u.Jobs},
		{name: "maxnodesperuser", least: 9, list: &u.TRES, of: "node"}, {name: "maxnodespu", least: 10, list: &u.TRES, of: "node"},
		{name: "maxsubmitjobsperaccount", least: 17, bound: &a.Submit}, {name: "maxsubmitjobspa", least: 15, bound: &a.Submit},
		{name: "maxsubmitjobsperuser", least: 4, bound: &u.Submit}, {name: "maxsubmitjobspu", least: 4, bound: &u.Submit},
		{name: "maxtresperaccount", least: 11, list: &a.TRES}, {name: "maxtrespa", least: 9, list: &a.TRES},
		{name: "maxtresperuser", least: 11, list: &u.TRES}, {name: "maxtrespu", least: 9, list: &u.TRES},
		{name: "maxtresrunminsperaccount", least: 20, list: &a.TRESRunMins}, {name: "maxtresrunminsperacct", least: 20, list: &a.TRESRunMins},
		{name: "maxtresrunminspa", least: 16, list: &a.TRESRunMins},
		{name: "maxtresrunminsperuser", least: 20, list: &u.TRESRunMins}, {name: "maxtresrunminspu", least: 16, list: &u.TRESRunMins},
		{name: "mincpusperjob", least: 7, list: &q.MinTRES, of: "cpu"}, {name: "mintresperjob", least: 7, list: &q.MinTRES},
	}
}

// setQOSField sets a field of a QOS.
func setQOSField(q *accounting.QOS, p api.Pair) error {
	// Those of both come behind: maxtres is not the beginning of maxtresperuser here.
	if ok, err := setOption(append(limitOptions(&q.Limits), qosOptions(q)...), p); ok {
		return err
	}
	is := func(name string, least int) bool { return isField(p.Name, name, least) }
	switch {
	case is("description", 1):
		q.Description = p.Value
		return nil
	case is("priority", 3):
		return setQOSPriority(q, p)
	case is("flags", 2):
		return setFlags(q, p)
	case is("limitfactor", 6):
		return setFactor(&q.LimitFactor, p, 3)
	case is("usagefactor", 6):
		if _, err := strconv.ParseFloat(p.Value, 64); err != nil {
			return api.Invalid(fmt.Sprintf("sacctmgr: error: UsageFactor value (%s) is not a valid number\n%s", p.Value, textNothingToSet))
		}
		return setFactor(&q.UsageFactor, p, 3)
	case is("usagethreshold", 6):
		return setFactor(&q.UsageThreshold, p, 6)
	}
	switch p.Name {
	case "preempt", "preempts", "preemptmode", "gracetime", "grace", "preemptexempttime", "preemptexempt":
		return setPreempt(q, p)
	}
	return said(unknownText(p))
}

// setQOSPriority sets the priority of a QOS; -1 sets it to 0.
func setQOSPriority(q *accounting.QOS, p api.Pair) error {
	n, err := strconv.ParseInt(p.Value, 10, 32)
	if err != nil || n < -1 {
		return api.Invalid(fmt.Sprintf("sacctmgr: error: Invalid value for Priority (%s)\n%s", p.Value, textNothingToSet))
	}
	q.Priority = uint32(max(n, 0))
	return nil
}

// setFlags replaces the flags; with + or - it adds or takes away; -1 clears them.
func setFlags(q *accounting.QOS, p api.Pair) error {
	flags := q.Flags
	if p.Op == "" {
		flags = 0
	}
	for _, name := range lower(p.Value) {
		f := accounting.QOSFlag(name)
		switch {
		case name == "-1":
			flags = 0
		case f == 0:
			return said(fmt.Sprintf(" Unknown QOS flag used in:\n  '%s'\n Valid QOS flags are\n  'DenyOnLimit,EnforceUsageThreshold,PartitionMinNodes,PartitionMaxNodes,"+
				"PartitionTimeLimit,RequiresReservation,OverPartQOS,NoReserve,NoDecay,Relative,UsageFactorSafe'", p.Value))
		case p.Op == "-":
			flags &^= f
		default:
			flags |= f
		}
	}
	q.Flags = flags
	return nil
}

// setFactor reads a factor of at most some decimals, kept as a whole number; -1 sets
// it to its default.
func setFactor(b *accounting.Bound, p api.Pair, decimals int) error {
	if p.Value == "-1" {
		*b = 0
		return nil
	}
	whole, rest, _ := strings.Cut(p.Value, ".")
	rest = strings.TrimRight(rest, "0")
	n, err := strconv.ParseUint(whole+(rest + "000000")[:decimals], 10, 31)
	if err != nil || len(rest) > decimals || p.Op != "" {
		return value(p, fmt.Errorf("want a factor of at most %d decimals, such as 0.5", decimals))
	}
	*b = accounting.AtMost(n)
	return nil
}

// setBound reads a number; -1 removes the limit.
func setBound(b *accounting.Bound, p api.Pair) error {
	n, err := strconv.ParseInt(p.Value, 10, 32)
	if err != nil || n < -1 || p.Op != "" {
		return value(p, errors.New("want a number, or -1 for no limit"))
	}
	*b = 0
	if n >= 0 {
		*b = accounting.AtMost(uint64(n))
	}
	return nil
}

func setWall(b *accounting.Bound, p api.Pair) error {
	if p.Value == "-1" {
		*b = 0
		return nil
	}
	m, err := wallOf(p.Value)
	if err != nil {
		return value(p, err)
	}
	*b = 0
	if m != job.Unlimited {
		*b = accounting.AtMost(uint64(m))
	}
	return nil
}

// wallOf reads a limit on time: 0 is none at all, where sbatch means no limit.
func wallOf(text string) (job.Minutes, error) {
	m, err := slurm.ParseTimeLimit(text)
	if m == job.Unlimited && text[0] >= '0' && text[0] <= '9' {
		m = 0
	}
	return m, err
}

// setAmounts reads a list such as cpu=4,gres/gpu=2; -1 removes one, += and -= change one, which
// goes no lower than 0. past lets it name energy.
func setAmounts(l *accounting.Amounts, p api.Pair, past bool) error {
	if p.Value == "-1" || p.Value == "" {
		*l = nil
		return nil
	}
	if p.Op != "" {
		return api.Invalid(fmt.Sprintf(" Invalid operator '%s=' in %s%s=%s\n Name the resource that is to change, such as %s=cpu%s=4", p.Op, p.Name, p.Op, p.Value, p.Name, p.Op))
	}
	next := *l
	for _, item := range lower(p.Value) {
		name, text, ok := strings.Cut(item, "=")
		sign := name[len(strings.TrimRight(name, "+-")):]
		name = strings.TrimSuffix(name, sign)
		family, _, named := strings.Cut(name, "/")
		switch {
		case name == accounting.Energy && !past && text != "-1":
			return value(p, errors.New("energy is known when a job has ended, so that only GrpTRESMins can limit it"))
		case name == accounting.Energy && ok:
		case !ok, len(sign) > 1, named != (family == "gres" || family == "license"), !slices.Contains([]string{"cpu", "mem", "node", "billing", "gres", "license"}, family):
			return value(p, errors.New("want a list of cpu, mem, node, billing, gres/NAME or license/NAME with =COUNT"))
		case text == "-1" && sign == "":
			next = next.Without(name)
			continue
		}
		n, err := strconv.ParseUint(text, 10, 62)
		if err != nil && name == "mem" {
			n, err = slurm.ParseMegabytes(text)
		}
		if err != nil {
			return value(p, fmt.Errorf("%s: %q is no count", name, text))
		}
		have, _ := next.Get(name)
		switch sign {
		case "+":
			n = have + n // both below 2^62, but for sums of sums
			if n >= 1<<62 {
				return value(p, fmt.Errorf("%s: the sum is too large", name))
			}
		case "-":
			n = have - min(have, n)
		}
		next = next.With(name, n)
	}
	*l = next
	return nil
}
