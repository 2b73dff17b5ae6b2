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
	"muster/job"
	"muster/slurm"
)

// isField reports whether word is name or an abbreviation of it with at least minLen letters.
func isField(word, name string, minLen int) bool {
	return len(word) >= minLen && strings.HasPrefix(name, word)
}

// qosNames lists the QOS options in the spelling and order in which sacctmgr prints them.
var qosNames = []string{
	"Flags", "GraceTime", "GrpJobs", "GrpJobsAccrue", "GrpSubmitJobs", "GrpTRES", "GrpTRESMins", "GrpTRESRunMins", "GrpWall",
	"MaxJobsAccruePerAccount", "MaxJobsAccruePA", "MaxJobsAccruePerUser", "MaxJobsAccruePU", "MaxJobsPerAccount", "MaxJobsPerUser", "MaxSubmitJobsPerAccount", "MaxSubmitJobsPerUser",
	"MaxTRESPerAccount", "MaxTRESPerJob", "MaxTRESPerNode", "MaxTRESPerUser", "MinPrioThresh", "MinTRESPerJob", "MaxTRESMins", "MaxTRESRunMinsPerAccount", "MaxTRESRunMinsPerUser",
	"MaxWall", "Preempt", "PreemptMode", "PreemptExemptTime", "Priority", "UsageFactor", "UsageThreshold", "LimitFactor",
}

// normalizeQOSOptions returns the options of a new QOS for printing, spelled and ordered as in
// qosNames. Other options stay as typed and come last.
func normalizeQOSOptions(set []api.Pair) []api.Pair {
	position := func(p api.Pair) int {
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
		if i := position(p); i <= len(qosNames) {
			p.Name = qosNames[i-1]
		}
		switch {
		case p.Name == "PreemptMode":
			p.Value = strings.ToUpper(p.Value)
		case p.Name == "Flags":
			p.Value = normalizeFlags(p.Value)
		case strings.Contains(p.Name, "TRES"):
			p.Value = normalizeTRES(p.Value)
		}
		if m, err := parseWall(p.Value); err == nil && strings.HasSuffix(p.Name, "Wall") {
			p.Value = string(slurm.AppendLimit(nil, m))
		}
		out = append(out, p)
	}
	slices.SortStableFunc(out, func(a, b api.Pair) int { return position(a) - position(b) })
	return out
}

// normalizeFlags returns a QOS flag list in canonical form, or text unchanged if it contains an
// unknown flag.
func normalizeFlags(text string) string {
	var all accounting.QOSFlags
	for name := range strings.SplitSeq(text, ",") {
		f := accounting.ParseQOSFlag(name)
		if f == 0 {
			return text
		}
		all |= f
	}
	return all.String()
}

// normalizeTRES appends the unit M to a mem= value that has none.
func normalizeTRES(text string) string {
	items := strings.Split(text, ",")
	for i, item := range items {
		if n, ok := strings.CutPrefix(item, "mem="); ok && n != "" && strings.Trim(n, "0123456789") == "" {
			items[i] += "M"
		}
	}
	return strings.Join(items, ",")
}

// limitOption describes one limit option of an association or QOS. Exactly one of count, wall and
// tres points to the field to set.
type limitOption struct {
	name        string
	minLen      int                  // shortest accepted abbreviation
	count       *accounting.Bound    // a job count or priority
	wall        *accounting.Bound    // minutes
	tres        *accounting.TRESList // a TRES list
	tresName    string               // set if the option addresses one TRES, as GrpCPUs does
	allowEnergy bool                 // the limit is on past usage, so it may include energy
}

// limitOptions returns the limits that associations and QOS share, in the order in which sacctmgr
// matches abbreviations.
func limitOptions(l *accounting.Limits) []limitOption {
	return []limitOption{
		{name: "grpcpumins", minLen: 7, tres: &l.GrpTRESMins, tresName: "cpu"}, {name: "grpcpurunmins", minLen: 7, tres: &l.GrpTRESRunMins, tresName: "cpu"},
		{name: "grpcpus", minLen: 7, tres: &l.GrpTRES, tresName: "cpu"}, {name: "grpjobs", minLen: 4, count: &l.GrpJobs},
		{name: "grpjobsaccrue", minLen: 8, count: &l.GrpJobsAccrue},
		{name: "grpmemory", minLen: 4, tres: &l.GrpTRES, tresName: "mem"}, {name: "grpnodes", minLen: 4, tres: &l.GrpTRES, tresName: "node"},
		{name: "grpsubmitjobs", minLen: 4, count: &l.GrpSubmit}, {name: "grptres", minLen: 7, tres: &l.GrpTRES},
		{name: "grptresmins", minLen: 8, tres: &l.GrpTRESMins, allowEnergy: true}, {name: "grptresrunmins", minLen: 8, tres: &l.GrpTRESRunMins},
		{name: "grpwall", minLen: 4, wall: &l.GrpWall}, {name: "maxcpuminsperjob", minLen: 7, tres: &l.MaxTRESMins, tresName: "cpu"},
		{name: "maxcpusperjob", minLen: 7, tres: &l.MaxTRES, tresName: "cpu"}, {name: "maxnodesperjob", minLen: 4, tres: &l.MaxTRES, tresName: "node"},
		{name: "minpriothreshold", minLen: 4, count: &l.MinPrio},
		{name: "maxtres", minLen: 7, tres: &l.MaxTRES}, {name: "maxtrespj", minLen: 9, tres: &l.MaxTRES}, {name: "maxtresperjob", minLen: 11, tres: &l.MaxTRES},
		{name: "maxtrespernode", minLen: 11, tres: &l.MaxTRESPerNode}, {name: "maxtrespn", minLen: 9, tres: &l.MaxTRESPerNode},
		{name: "maxtresminsperjob", minLen: 8, tres: &l.MaxTRESMins}, {name: "maxtresminspj", minLen: 13, tres: &l.MaxTRESMins},
		{name: "maxwalldurationperjob", minLen: 4, wall: &l.MaxWall},
	}
}

// setOption applies p to the first matching option. ok is false if none matches.
func setOption(list []limitOption, p api.Pair) (ok bool, err error) {
	at := slices.IndexFunc(list, func(o limitOption) bool { return isField(p.Name, o.name, o.minLen) })
	if at < 0 {
		return false, nil
	}
	o := &list[at]
	switch {
	case o.count != nil:
		return true, setBound(o.count, p)
	case o.wall != nil:
		return true, setWall(o.wall, p)
	case o.tresName != "":
		return true, setTRES(o.tres, api.Pair{Name: p.Name, Value: o.tresName + "=" + p.Value}, o.allowEnergy)
	}
	return true, setTRES(o.tres, p, o.allowEnergy)
}

// setAssoc applies one Name=Value assignment to an association.
func (tx *transaction) setAssoc(a *accounting.Association, p api.Pair) error {
	assocOnly := []limitOption{{name: "maxjobs", minLen: 4, count: &a.Limits.MaxJobs}, {name: "maxjobsaccrue", minLen: 8, count: &a.Limits.MaxJobsAccrue},
		{name: "maxsubmitjobs", minLen: 4, count: &a.Limits.MaxSubmit}, {name: "guaranteedtres", minLen: 4, tres: &a.GuaranteedTRES}}
	if ok, err := setOption(append(assocOnly, limitOptions(&a.Limits)...), p); ok {
		return err
	}
	is := func(name string, minLen int) bool { return isField(p.Name, name, minLen) }
	switch {
	case is("budgethours", 3):
		return setBudget(&a.Limits.Budget, p)
	case is("budgetperiod", 7):
		return setBudgetPeriod(&a.Limits.BudgetPeriod, p)
	case listOption(p.Name) == "groups":
		return setGroups(a, p)
	case is("priority", 2):
		return setBound(&a.Priority, p)
	case is("fairshare", 1), is("shares", 1):
		return setShares(a, p)
	case listOption(p.Name) == "qos":
		return tx.setQOSList(a, p)
	case is("comment", 2):
		a.Comment = p.Value
		return nil
	case is("defaultqos", 8), p.Name == "defqos":
		name := tx.stored(qosName, strings.ToLower(p.Value))
		switch {
		case name == "-1":
			name = ""
		case tx.registry.LookupQOS(name) == nil:
			return api.Invalid("You gave a bad default qos '" + name + "'.  Use 'list qos' to get complete list.")
		}
		a.DefaultQOS = name
		return nil
	case is("parent", 2):
		if a.User == "" {
			a.Parent = tx.stored(accountName, strings.ToLower(p.Value))
			return nil
		}
	}
	return unknownOptionError(p)
}

func setShares(a *accounting.Association, p api.Pair) error {
	if strings.EqualFold(p.Value, "parent") {
		a.Shares = accounting.SharesOfParent
		return nil
	}
	n, err := strconv.ParseInt(p.Value, 10, 32)
	if err != nil || n < -1 {
		return badValueError(p, errors.New("want a number of shares or \"parent\""))
	}
	a.Shares = uint32(max(n, 0))
	if n == -1 {
		a.Shares = 1
	}
	return nil
}

// textNothingToSet is Slurm's error for an empty set clause. Slurm also prints it after a value
// that it cannot parse.
const textNothingToSet = " You didn't give me anything to set"

// unknownQOSError returns Slurm's error for a QOS that does not exist.
func (tx *transaction) unknownQOSError(name string) error {
	var known []string
	for _, q := range tx.registry.QOS {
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
		return badValueError(p, errors.New("want None, Operator or Administrator"))
	}
	return nil
}

// qosOptions returns the limits that only a QOS has.
func qosOptions(q *accounting.QOS) []limitOption {
	u := &q.PerUser
	a := &q.PerAccount
	return []limitOption{
		{name: "maxcpusperuser", minLen: 11, tres: &u.TRES, tresName: "cpu"}, {name: "maxcpuspu", minLen: 9, tres: &u.TRES, tresName: "cpu"},
		{name: "maxjobsaccrueperaccount", minLen: 17, count: &a.JobsAccrue}, {name: "maxjobsaccruepa", minLen: 15, count: &a.JobsAccrue},
		{name: "maxjobsaccrueperuser", minLen: 17, count: &u.JobsAccrue}, {name: "maxjobsaccruepu", minLen: 15, count: &u.JobsAccrue},
		{name: "maxjobsperaccount", minLen: 11, count: &a.Jobs}, {name: "maxjobspa", minLen: 9, count: &a.Jobs},
		{name: "maxjobsperuser", minLen: 4, count: &u.Jobs}, {name: "maxjobspu", minLen: 4, count: &u.Jobs},
		{name: "maxnodesperuser", minLen: 9, tres: &u.TRES, tresName: "node"}, {name: "maxnodespu", minLen: 10, tres: &u.TRES, tresName: "node"},
		{name: "maxsubmitjobsperaccount", minLen: 17, count: &a.Submit}, {name: "maxsubmitjobspa", minLen: 15, count: &a.Submit},
		{name: "maxsubmitjobsperuser", minLen: 4, count: &u.Submit}, {name: "maxsubmitjobspu", minLen: 4, count: &u.Submit},
		{name: "maxtresperaccount", minLen: 11, tres: &a.TRES}, {name: "maxtrespa", minLen: 9, tres: &a.TRES},
		{name: "maxtresperuser", minLen: 11, tres: &u.TRES}, {name: "maxtrespu", minLen: 9, tres: &u.TRES},
		{name: "maxtresrunminsperaccount", minLen: 20, tres: &a.TRESRunMins}, {name: "maxtresrunminsperacct", minLen: 20, tres: &a.TRESRunMins},
		{name: "maxtresrunminspa", minLen: 16, tres: &a.TRESRunMins},
		{name: "maxtresrunminsperuser", minLen: 20, tres: &u.TRESRunMins}, {name: "maxtresrunminspu", minLen: 16, tres: &u.TRESRunMins},
		{name: "mincpusperjob", minLen: 7, tres: &q.MinTRES, tresName: "cpu"}, {name: "mintresperjob", minLen: 7, tres: &q.MinTRES},
	}
}

// setQOSField applies one Name=Value assignment to a QOS.
func setQOSField(q *accounting.QOS, p api.Pair) error {
	// Match the shared limits first, so that maxtres is not taken as an abbreviation of
	// maxtresperuser.
	if ok, err := setOption(append(limitOptions(&q.Limits), qosOptions(q)...), p); ok {
		return err
	}
	is := func(name string, minLen int) bool { return isField(p.Name, name, minLen) }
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
	case listOption(p.Name) == "preempt":
		return setPreemptList(q, p)
	case is("preemptmode", 8):
		return setPreemptMode(q, p)
	case is("preemptexempttime", 8):
		return setSeconds(&q.PreemptExemptTime, p)
	case is("gracetime", 3):
		return setGraceTime(q, p)
	}
	return stdoutError(unknownOptionText(p))
}

// setQOSPriority sets the priority of a QOS. -1 resets it to 0.
func setQOSPriority(q *accounting.QOS, p api.Pair) error {
	n, err := strconv.ParseInt(p.Value, 10, 33)
	if err != nil || n < -1 {
		return api.Invalid(fmt.Sprintf("sacctmgr: error: Invalid value for Priority (%s)\n%s", p.Value, textNothingToSet))
	}
	q.Priority = uint32(max(n, 0))
	return nil
}

// setFactor parses a decimal with at most the given number of fractional digits and stores it as a
// scaled integer. -1 restores the default.
func setFactor(b *accounting.Bound, p api.Pair, decimals int) error {
	if p.Value == "-1" {
		*b = 0
		return nil
	}
	n, err := parseDecimal(p.Value, decimals, 31)
	if err != nil || p.Op != "" {
		return badValueError(p, fmt.Errorf("want a number with at most %d decimals, such as 0.5", decimals))
	}
	*b = accounting.AtMost(n)
	return nil
}

// parseDecimal returns a number with at most the given decimals, of which there may be six, as an integer of that scale.
func parseDecimal(text string, decimals, bits int) (uint64, error) {
	whole, rest, _ := strings.Cut(text, ".")
	rest = strings.TrimRight(rest, "0")
	if len(rest) > decimals || strings.Trim(text, ".") == "" {
		return 0, strconv.ErrSyntax
	}
	return strconv.ParseUint(whole+(rest + "000000")[:decimals], 10, bits)
}

// setBound parses a numeric limit. -1 removes the limit.
func setBound(b *accounting.Bound, p api.Pair) error {
	n, err := strconv.ParseInt(p.Value, 10, 33)
	if err != nil || n < -1 || p.Op != "" {
		return badValueError(p, errors.New("want a number, or -1 for no limit"))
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
	m, err := parseWall(p.Value)
	if err != nil {
		return badValueError(p, err)
	}
	*b = 0
	if m != job.Unlimited {
		*b = accounting.AtMost(uint64(m))
	}
	return nil
}

// parseWall parses a wall time limit. Unlike in sbatch, 0 means zero minutes rather than
// unlimited.
func parseWall(text string) (job.Minutes, error) {
	m, err := slurm.ParseTimeLimit(text)
	if m == job.Unlimited && text[0] >= '0' && text[0] <= '9' {
		m = 0
	}
	return m, err
}

// setTRES updates a TRES list from a value such as cpu=4,gres/gpu=2. Per TRES, -1 removes the
// entry and += and -= adjust it, with a floor of 0. Energy is accepted only if allowEnergy is set.
func setTRES(l *accounting.TRESList, p api.Pair, allowEnergy bool) error {
	return editTRES(l, p, allowEnergy, parseTRESCount)
}

func parseTRESCount(name, text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 62)
	if err != nil && name == "mem" {
		n, err = slurm.ParseMegabytes(text)
	}
	if err != nil && name == "mem" { // sacctmgr dump writes 1.50T and 2P
		n, err = slurm.ParseSize(strings.ToUpper(text), slurm.Mega)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %q is not a valid count", name, text)
	}
	return n, nil
}

// editTRES is setTRES for amounts that parse reads. Each must be below 2^62.
func editTRES(l *accounting.TRESList, p api.Pair, allowEnergy bool, parse func(name, text string) (uint64, error)) error {
	if p.Value == "-1" || p.Value == "" {
		*l = nil
		return nil
	}
	if p.Op != "" {
		return api.Invalid(fmt.Sprintf(" Invalid operator '%s=' in %s%s=%s\n Put the operator on the TRES to change, as in %s=cpu%s=4", p.Op, p.Name, p.Op, p.Value, p.Name, p.Op))
	}
	next := *l
	for _, item := range splitNames(p.Value) {
		name, text, ok := strings.Cut(item, "=")
		sign := name[len(strings.TrimRight(name, "+-")):]
		name = strings.TrimSuffix(name, sign)
		family, _, named := strings.Cut(name, "/")
		switch {
		case name == accounting.Energy && !allowEnergy && text != "-1":
			return badValueError(p, errors.New("energy is known only after a job ends, so only GrpTRESMins can limit it"))
		case name == accounting.Energy && text == "-1" && sign == "":
			next = next.Without(name)
			continue
		case name == accounting.Energy && ok:
		case !ok, len(sign) > 1, named != (family == "gres" || family == "license"), !slices.Contains([]string{"cpu", "mem", "node", "billing", "gres", "license"}, family):
			return badValueError(p, errors.New("want a list of cpu, mem, node, billing, gres/NAME or license/NAME with =COUNT"))
		case text == "-1" && sign == "":
			next = next.Without(name)
			continue
		}
		n, err := parse(name, text)
		if err != nil {
			return badValueError(p, err)
		}
		have, _ := next.Get(name)
		switch sign {
		case "+":
			n = have + n // each term is below 2^62, so this cannot wrap
			if n >= 1<<62 {
				return badValueError(p, fmt.Errorf("%s: the sum is too large", name))
			}
		case "-":
			n = have - min(have, n)
		}
		next = next.With(name, n)
	}
	*l = next
	return nil
}
