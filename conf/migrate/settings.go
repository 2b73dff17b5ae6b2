package migrate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api/slurm"
)

// action takes over one parameter.
type action func(m *migration, p *pair)

// Values that only change their form. The names are those of a table and a key.

func text(part, key string) action {
	return func(m *migration, p *pair) { m.part(part).text(key, p.value) }
}

func upper(part, key string) action {
	return func(m *migration, p *pair) { m.part(part).text(key, strings.ToUpper(p.value)) }
}

func number(part, key string) action {
	return func(m *migration, p *pair) {
		if n, ok := m.whole(p); ok {
			m.part(part).number(key, n)
		}
	}
}

func seconds(part, key string) action {
	return func(m *migration, p *pair) {
		if n, ok := m.whole(p); ok {
			m.part(part).text(key, strconv.FormatInt(n, 10)+"s")
		}
	}
}

// span is a time in the forms of time limits, of which a bare number is minutes.
func span(part, key string) action {
	return func(m *migration, p *pair) {
		n, err := slurm.ParseSeconds(p.value)
		switch {
		case err != nil:
			m.lose(p, "is no time")
		case n > 1<<31 && (key == "half_life" || key == "preempt_exempt_time"): // never decays, and is not there
			m.part(part).text(key, "0s")
		case n > 1<<31:
			m.lose(p, "has to have an end")
		default:
			m.part(part).text(key, fmt.Sprintf("%ds", n))
		}
	}
}

func yes(part, key string) action {
	return func(m *migration, p *pair) { m.part(part).set(key, strconv.FormatBool(isYes(p.value))) }
}

func isYes(v string) bool {
	return slices.Contains([]string{"yes", "y", "true", "up", "1"}, strings.ToLower(v))
}

// isNone tells whether a value says that there is nothing: 0, none, jobcomp/none.
func isNone(v string) bool {
	_, kind, plugin := strings.Cut(strings.ToLower(v), "/")
	if !plugin {
		kind = strings.ToLower(v)
	}
	return slices.Contains([]string{"0", "no", "none", "infinite", "unlimited", ""}, kind)
}

// whole reads a number, which may begin with zeros. There is none where nothing is bounded.
func (m *migration) whole(p *pair) (int64, bool) {
	n, err := strconv.ParseInt(p.value, 10, 64)
	if err != nil && !isNone(p.value) {
		m.lose(p, "is no number")
	}
	return n, err == nil
}

func splitWords(v string) []string {
	return strings.FieldsFunc(v, func(r rune) bool { return r == ',' })
}

// program takes one program; a pattern may stand for several.
func program(key string) action {
	return func(m *migration, p *pair) {
		if strings.ContainsAny(p.value, "*?[") || !strings.HasPrefix(p.value, "/") {
			m.lose(p, "one program is run, by its whole path: write one that runs these, as "+key+" in [programs]")
			return
		}
		m.part("programs").text(key, p.value)
	}
}

// actions are the parameters that have a counterpart, in small letters.
func actions() map[string]action {
	return map[string]action{
		"clustername": func(m *migration, p *pair) { m.top.text("name", p.value) },
		"slurmuser": func(m *migration, p *pair) {
			if p.value != "root" {
				m.top.text("user", p.value)
			}
		},
		"slurmctldhost": takeController, "controlmachine": takeController, "backupcontroller": takeController,
		"controladdr": takeAddress, "backupaddr": takeAddress, "slurmctldport": takePort,
		"slurmdport": func(m *migration, p *pair) { m.hosts.port = p.value },

		"killwait": seconds("timers", "kill_wait"), "minjobage": seconds("timers", "min_job_age"), "resumetimeout": seconds("timers", "reboot"),
		"batchstarttimeout": seconds("timers", "batch_start"), "overtimelimit": number("timers", "over_time"),
		"slurmdtimeout": takeNodeTimeout, "jobacctgatherfrequency": takeSampling,

		"prolog": program("prolog"), "epilog": program("epilog"), "taskprolog": program("task_prolog"), "taskepilog": program("task_epilog"),
		"srunprolog": program("srun_prolog"), "srunepilog": program("srun_epilog"), "rebootprogram": program("reboot"),
		"prologepilogtimeout": seconds("programs", "time"), "mpidefault": takeMPI, "mpiparams": takePorts,

		"maxarraysize": number("limits", "max_array_size"), "maxjobcount": number("limits", "max_jobs"),
		"defmempercpu": number("policy", "def_mem_per_cpu"), "defmempernode": number("policy", "def_mem_per_node"),
		"maxmempercpu": number("policy", "max_mem_per_cpu"), "maxmempernode": number("policy", "max_mem_per_node"),
		"enforcepartlimits": takeEnforceLimits, "jobrequeue": yes("policy", "requeue"),
		"accountingstorageenforce": takeEnforce, "privatedata": takePrivate, "licenses": takeLicenses,
		"propagateresourcelimits": takePropagated, "mailprog": text("policy", "mail_prog"), "maildomain": text("policy", "mail_domain"),
		"propagateresourcelimitsexcept": func(m *migration, p *pair) { m.part("policy").list("propagate_except", splitWords(p.value)) },
		"prologflags":                   takePrologFlags, "returntoservice": takeReturn,
		"preempttype": takePreemptType, "preemptmode": takePreemptMode, "preemptexempttime": span("policy", "preempt_exempt_time"),
		"selecttype":           func(m *migration, p *pair) { m.linear = p.value == "select/linear" },
		"selecttypeparameters": takeSelect, "slurmdparameters": takeSlurmdParameters, "disablerootjobs": func(m *migration, p *pair) { m.noRoot = isYes(p.value) },
		"topologyplugin": takeTopology,

		"prioritytype": func(m *migration, p *pair) {
			m.part("priority").set("multifactor", strconv.FormatBool(p.value != "priority/basic"))
		},
		"priorityweightage": number("priority", "age"), "priorityweightassoc": number("priority", "association"), "priorityweightfairshare": number("priority", "fair_share"),
		"priorityweightjobsize": number("priority", "job_size"), "priorityweightpartition": number("priority", "partition"), "priorityweightqos": number("priority", "qos"),
		"priorityweighttres": func(m *migration, p *pair) { m.part("priority").list("tres", weights(p.value)) },
		"prioritymaxage":     span("priority", "max_age"), "prioritydecayhalflife": span("priority", "half_life"), "prioritycalcperiod": span("priority", "calc_period"),
		"priorityfavorsmall": yes("priority", "favor_small"), "priorityusageresetperiod": upper("priority", "usage_reset"),
		"fairsharedampeningfactor": number("priority", "fair_share_damping"), "priorityflags": takePriorityFlags,
	}
}

// weights are those of resources: their names in small letters, types as they are.
func weights(v string) []string {
	out := splitWords(v)
	for i, w := range out {
		name, weight, _ := strings.Cut(w, "=")
		kind, of, typed := strings.Cut(name, ":")
		if typed {
			of = ":" + of
		}
		if strings.HasPrefix(weight, ".") {
			weight = "0" + weight
		}
		out[i] = strings.ToLower(kind) + of + "=" + weight
	}
	return out
}

// settings takes over what is there once, or says why not. Of a parameter that is given
// several times the last counts, but for controllers.
func (m *migration) settings(list []pair) {
	last := map[string]int{}
	for i := range list {
		last[strings.ToLower(list[i].name)] = i
	}
	known := actions()
	why := reasons()
	for i := range list {
		p := &list[i]
		name := strings.ToLower(p.name)
		r, told := why[name]
		switch act := known[name]; {
		case last[name] != i && name != "slurmctldhost":
			m.skip(p, "is given again further on, which counts")
		case act != nil:
			act(m, p)
		case !told:
			m.lose(p, "is no parameter of Slurm 26.05")
		case r.lost && !isNone(p.value):
			m.lose(p, r.why)
		default:
			m.skip(p, r.why)
		}
	}
}
