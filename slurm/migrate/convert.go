package migrate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/conf/settings"
	"muster/slurm/slurmconf"
)

// This file holds the converters for parameters whose values need more than reformatting.

// convertSlurmUser keeps both roles of SlurmUser: the controllers run as that user, and programs that
// they start can change nodes and jobs.
func convertSlurmUser(m *migration, p slurmconf.Param) {
	if p.Value == "root" || p.Value == "0" {
		return
	}
	m.section("").setString("user", p.Value)
	m.section("policy").setList("administrators", []string{p.Value})
	m.noteCarried(p, "the controllers run as this user, which must exist on their hosts, and it is an administrator")
}

// convertLicenses writes a [[license]] for each name. As in Slurm, the counts of a repeated name add
// up, and licenses with a total of 0 are dropped.
func convertLicenses(m *migration, p slurmconf.Param) {
	var names []string
	totals := map[string]int64{}
	for _, item := range p.WithValue(strings.ReplaceAll(p.Value, ";", ",")).List() {
		name := item
		count := "1"
		if i := strings.IndexAny(item, ":=*"); i >= 0 {
			name = item[:i]
			count = item[i+1:]
		}
		n, err := strconv.ParseInt(count, 10, 32)
		if err != nil || n < 0 {
			m.noteLost(p.WithValue(item), "not imported: invalid count")
			continue
		}
		if n > 0 && totals[name] == 0 {
			names = append(names, name)
		}
		totals[name] += n
	}
	for _, name := range names {
		t := &table{header: "[[license]]"}
		t.setString("name", name)
		t.setInt("total", totals[name])
		if m.checkTable(p.WithValue(name), t) {
			m.tables = append(m.tables, t)
		}
	}
}

// convertFastSchedule converts the predecessor of SlurmdParameters=config_overrides.
func convertFastSchedule(m *migration, p slurmconf.Param) {
	switch p.Value {
	case "2":
		m.section("policy").setBool("config_overrides", true)
	case "0":
		m.noteLost(p, "jobs are scheduled by the CPUs and memory in cluster.toml, not by the detected hardware; check every [[node]]")
	default:
		m.noteUnneeded(p, reasonBuiltIn)
	}
}

func convertReturnToService(m *migration, p slurmconf.Param) {
	switch p.Value {
	case "0":
		m.noteLost(p, "a node that was set DOWN for not responding returns to service when it registers again; drain it to keep it out")
	case "1":
		m.noteLost(p, "a node also returns to service after an unexpected reboot; drain it to keep it out")
	default:
		m.noteCarried(p, "nodes return to service when they register, except those that an administrator set DOWN")
	}
}

func convertScronParameters(m *migration, p slurmconf.Param) {
	if hasItem(p, "enable") && !hasItem(p, "explicit_scancel") {
		m.noteLost(p, "scancel needs --cron to cancel a scrontab job, as with explicit_scancel")
		return
	}
	m.noteUnneeded(p, "scancel always needs --cron to cancel a scrontab job")
}

func convertOverTimeLimit(m *migration, p slurmconf.Param) {
	if n, _ := p.Uint(); n == slurmconf.Infinite {
		const minutesPerYear = 365 * 24 * 60
		m.section("timers").setInt("over_time_limit", minutesPerYear)
		m.noteCarried(p, "jobs may exceed their time limit by a year")
		return
	}
	asInt("timers", "over_time_limit")(m, p)
}

func convertNodeTimeout(m *migration, p slurmconf.Param) {
	if p.Value == "0" {
		m.section("timers").setString("node_timeout", forever)
		m.noteCarried(p, "an unresponsive node gets no new jobs, but is set DOWN only after a year")
		return
	}
	asSeconds("timers", "node_timeout")(m, p)
}

// convertGatherFrequency converts JobAcctGatherFrequency, given as N or task=N,energy=N,...
func convertGatherFrequency(m *migration, p slurmconf.Param) {
	convertTask := asSeconds("timers", "job_acct_gather_frequency")
	for _, item := range p.List() {
		kind, interval, isNamed := strings.Cut(item, "=")
		switch {
		case !isNamed:
			convertTask(m, p.WithValue(item))
		case strings.EqualFold(kind, "task"):
			convertTask(m, p.WithValue(interval))
		default:
			m.noteUnneeded(p.WithValue(item), "applies only to profiling")
		}
	}
}

func convertHealthCheckNodeState(m *migration, p slurmconf.Param) {
	known := append(settings.HealthCheckStateNames(), "ANY")
	var states []string
	for _, item := range p.List() {
		if state := strings.ToUpper(item); slices.Contains(known, state) {
			states = append(states, state)
		} else {
			m.noteUnneeded(p.WithValue(item), "Slurm ignores this value")
		}
	}
	if len(states) > 0 {
		m.trySet(p, "programs", "health_check_node_state", stringLiteral(strings.Join(states, ",")))
	}
}

func convertMPIDefault(m *migration, p slurmconf.Param) {
	kind, _, _ := strings.Cut(pluginName(p.Value), "_")
	m.trySet(p, "programs", "mpi", stringLiteral(kind))
}

func convertMailProg(m *migration, p slurmconf.Param) {
	if m.trySet(p, "policy", "mail_prog", stringLiteral(p.Value)) && !strings.HasSuffix(p.Value, "bin/mail") {
		m.noteCarried(p, "the program must exist on every controller")
	}
}

func convertMaxArraySize(m *migration, p slurmconf.Param) {
	if p.Value == "0" {
		m.section("limits").setInt("max_array_size", 1)
		m.noteLost(p, "arrays cannot be disabled, but max_array_size = 1 limits them to a single task")
		return
	}
	asInt("limits", "max_array_size")(m, p)
}

// convertEnforcePartLimits converts EnforcePartLimits, where YES is an older spelling of ANY.
func convertEnforcePartLimits(m *migration, p slurmconf.Param) {
	value := strings.ToUpper(p.Value)
	switch {
	case p.Bool():
		value = "ANY"
	case isNone(value) || value == "DOWN":
		value = "NO"
	}
	m.trySet(p, "policy", "enforce_part_limits", stringLiteral(value))
}

// convertEnforce converts AccountingStorageEnforce, including the values that others imply.
func convertEnforce(m *migration, p slurmconf.Param) {
	var enforced []string
	enforcing := func(values ...string) converter {
		return func(*migration, slurmconf.Param) { enforced = append(enforced, values...) }
	}
	eachItem([]rule{
		{"associations 1", enforcing("associations")},
		{"limits 2", enforcing("associations", "limits")},
		{"safe", enforcing("associations", "limits", "safe")},
		{"qos", enforcing("associations", "qos")},
		{"wckeys", enforcing("associations", "wckeys")},
		{"all", enforcing("associations", "limits", "qos", "safe", "wckeys")},
		{"nojobs nosteps", changed("jobs and steps are always recorded; keep_jobs and keep_steps in [limits] purge old records")},
	})(m, p)
	if len(enforced) > 0 {
		slices.Sort(enforced)
		m.section("policy").setList("enforce", slices.Compact(enforced))
		m.noteCarried(p, "users cannot submit jobs until you have imported their accounts (docs/admin/migrating.md)")
	}
}

// convertPropagateLimits converts PropagateResourceLimitsExcept, or PropagateResourceLimits into its
// complement.
func convertPropagateLimits(m *migration, p slurmconf.Param) {
	all := []string{"AS", "CORE", "CPU", "DATA", "FSIZE", "MEMLOCK", "NOFILE", "NPROC", "RSS", "STACK"}
	listed := p.WithValue(strings.ReplaceAll(strings.ToUpper(p.Value), "RLIMIT_", ""))
	listsExceptions := p.Is("PropagateResourceLimitsExcept")
	except := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return hasItem(listed, name, "ALL") != listsExceptions
	})
	switch {
	case len(except) == len(all):
		m.section("policy").setList("propagate_except", []string{"ALL"})
	case len(except) > 0:
		m.section("policy").setList("propagate_except", except)
	}
}

// convertSelectParameters converts SelectTypeParameters: whether jobs get cores or threads, and
// whether memory is tracked.
func convertSelectParameters(m *migration, p slurmconf.Param) {
	if !m.tracksMemory() {
		m.section("policy").setBool("track_memory", false)
	}
	eachItem(selectRules())(m, p)
}

// tracksMemory reports whether memory is a consumable resource.
func (m *migration) tracksMemory() bool {
	return strings.Contains(strings.ToLower(m.slurm.Get("SelectTypeParameters").Value), "_memory")
}

func convertPreemptType(m *migration, p slurmconf.Param) {
	kind := pluginName(p.Value)
	mode := m.slurm.Get("PreemptMode")
	words := []string{"OFF"}
	for _, word := range mode.WithValue(strings.ToUpper(mode.Value)).List() {
		switch {
		case word == "GANG":
		case word == "WITHIN" && kind != "qos": // has no effect
		case word == "WITHIN" || word == "PRIORITY":
			words = append(words, word)
		case word == "ON":
			words[0] = "SUSPEND"
		default:
			words[0] = word
		}
	}
	m.section("policy").setString("preempt", kind)
	if !m.trySet(mode, "policy", "preempt_mode", stringLiteral(strings.Join(words, ","))) {
		m.section("policy").setString("preempt_mode", "OFF")
	}
}

// convertPreemptMode reports gang scheduling. convertPreemptType converts the rest of the value.
func convertPreemptMode(m *migration, p slurmconf.Param) {
	if hasItem(p, "GANG") {
		m.noteLost(p.WithValue("GANG"), reasonGang)
	}
}

// convertPriorityWeightTRES converts the weights one by one, so that an unsupported weight does not
// affect the others.
func convertPriorityWeightTRES(m *migration, p slurmconf.Param) {
	var accepted []string
	for _, item := range p.List() {
		weights := slices.Concat(accepted, tresWeights(item))
		if m.trySet(p.WithValue(item), "priority", "tres", listLiteral(weights)) {
			accepted = weights
		}
	}
}

// tresWeights splits a list of TRES weights. It lowercases the TRES names but preserves the case
// of GRES types.
func tresWeights(list string) []string {
	out := slurmconf.Param{Value: list}.List()
	for i, item := range out {
		name, weight, _ := strings.Cut(item, "=")
		kind, gresType, isTyped := strings.Cut(name, ":")
		if isTyped {
			gresType = ":" + gresType
		}
		if whole, fraction, isDecimal := strings.Cut(weight, "."); isDecimal {
			weight = cmp.Or(whole, "0") + "." + fraction
		}
		out[i] = strings.ToLower(kind) + gresType + "=" + weight
	}
	return out
}
