package slurmconf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// repeatable lists the parameters whose values accumulate. For all others, the last value wins.
var repeatable = []string{"Prolog", "Epilog", "PrologSlurmctld", "EpilogSlurmctld", "SlurmctldHost"}

// precedence is a pair of parameters of which Slurm ignores the second if both are set.
type precedence struct{ winner, loser string }

var settingPrecedence = []precedence{
	{"DefMemPerNode", "DefMemPerCPU"},
	{"MaxMemPerNode", "MaxMemPerCPU"},
	{"PropagateResourceLimitsExcept", "PropagateResourceLimits"},
	{"SlurmctldHost", "ControlMachine"},
	{"SlurmctldHost", "ControlAddr"},
	{"SlurmctldHost", "BackupController"},
	{"SlurmctldHost", "BackupAddr"},
	{"NamespaceType", "JobContainerType"},
	{"CredType", "CryptoType"},
	{"BcastParameters", "SbcastParameters"},
	{"AcctGatherInterconnectType", "AcctGatherInfinibandType"},
}

// defaults holds the values of unset parameters by lowercase name, as slurm.conf would spell them.
// Parameters that default to nothing are omitted.
var defaults = map[string]string{
	"accountingstoragetres":    "cpu,mem,energy,node,billing,fs/disk,vmem,pages",
	"authtype":                 "auth/munge",
	"batchstarttimeout":        "10",
	"completewait":             "0",
	"disablerootjobs":          "NO",
	"enforcepartlimits":        "NO",
	"fairsharedampeningfactor": "1",
	"firstjobid":               "1",
	"healthcheckinterval":      "0",
	"healthchecknodestate":     "ANY",
	"healthchecktimeout":       "60",
	"inactivelimit":            "0",
	"interactivestepoptions":   "--interactive --preserve-env --pty $SHELL",
	"jobacctgatherfrequency":   "30",
	"jobfileappend":            "0",
	"jobrequeue":               "1",
	"killonbadexit":            "0",
	"killwait":                 "30",
	"mailprog":                 "/bin/mail",
	"maxarraysize":             "1001",
	"maxbatchrequeue":          "5",
	"maxjobcount":              "10000",
	"maxjobid":                 "67043328",
	"maxstepcount":             "40000",
	"maxtaskspernode":          "512",
	"messagetimeout":           "10",
	"minjobage":                "300",
	"overtimelimit":            "0",
	"preemptmode":              "OFF",
	"prioritycalcperiod":       "5",
	"prioritydecayhalflife":    "7-0",
	"priorityfavorsmall":       "NO",
	"prioritymaxage":           "7-0",
	"prioritytype":             "priority/multifactor",
	"priorityusageresetperiod": "NONE",
	"priorityweightage":        "0",
	"priorityweightassoc":      "0",
	"priorityweightfairshare":  "0",
	"priorityweightjobsize":    "0",
	"priorityweightpartition":  "0",
	"priorityweightqos":        "0",
	"proctracktype":            "proctrack/cgroup",
	"prologepilogtimeout":      "INFINITE",
	"propagateprioprocess":     "0",
	"resumerate":               "300",
	"resumetimeout":            "60",
	"resvoverrun":              "0",
	"returntoservice":          "0",
	"schedulertimeslice":       "30",
	"schedulertype":            "sched/backfill",
	"selecttype":               "select/cons_tres",
	"slurmctldport":            "6817",
	"slurmctldtimeout":         "120",
	"slurmdport":               "6818",
	"slurmdtimeout":            "300",
	"slurmduser":               "root",
	"slurmuser":                "root",
	"suspendrate":              "60",
	"suspendtime":              "INFINITE",
	"suspendtimeout":           "30",
	"tmpfs":                    "/tmp",
	"topologyplugin":           "topology/flat",
	"trackwckey":               "NO",
	"usepam":                   "NO",
	"vsizefactor":              "0",
	"waittime":                 "0",
}

// defaultValue returns the value of a parameter that is not set.
func (c *Config) defaultValue(name string) string {
	switch strings.ToLower(name) {
	case "prologtimeout", "epilogtimeout":
		return c.Get("PrologEpilogTimeout").Value
	case "selecttypeparameters":
		if strings.Contains(c.Get("SelectType").Value, "cons_") {
			return "CR_Core_Memory"
		}
	case "propagateresourcelimits":
		if !c.Get("PropagateResourceLimitsExcept").IsSet() {
			return "ALL"
		}
	case "unkillablesteptimeout":
		messageTimeout, _ := c.Get("MessageTimeout").Uint()
		return strconv.FormatUint(max(60, 5*min(messageTimeout, 13107)), 10)
	}
	return defaults[strings.ToLower(name)]
}

// resolveSettings stores the cluster-wide parameters that take effect in c.Settings.
func (c *Config) resolveSettings(all Line) {
	c.Settings = c.applyPrecedence(c.dropOverridden(all), settingPrecedence)
	for i, p := range c.Settings {
		n, isNumber := p.Uint()
		switch {
		case p.Is("ClusterName"):
			c.Settings[i].Value = strings.ToLower(p.Value)
		case p.Is("JobRequeue") && n > 1:
			c.Settings[i].Value = "1"
		case p.Is("MinJobAge") && isNumber && n < 2:
			c.warn(p, "Slurm raises the value to 2")
			c.Settings[i].Value = "2"
		case p.Is("HealthCheckTimeout") && isNumber && n == 0:
			c.warn(p, "Slurm uses its default instead")
			c.Settings[i].Value = c.defaultValue(p.Name)
		}
	}
}

// dropOverridden returns the parameters without the values that a later assignment replaces.
func (c *Config) dropOverridden(params Line) Line {
	var kept Line
	for i, p := range params {
		later := params[i+1:].Get(p.Name)
		if later.IsSet() && !slices.ContainsFunc(repeatable, p.Is) {
			c.warn(p, fmt.Sprintf("overridden by %s:%d", later.File, later.Line))
			continue
		}
		kept = append(kept, p)
	}
	return kept
}

// applyPrecedence returns the parameters that the given rules do not override.
func (c *Config) applyPrecedence(params Line, rules []precedence) Line {
	for _, rule := range rules {
		loser := params.Get(rule.loser)
		if loser.IsSet() && params.Get(rule.winner).IsSet() {
			c.warn(loser, "Slurm ignores it because "+rule.winner+" is set")
			params = params.without(rule.loser)
		}
	}
	return params
}

// without returns a copy of the line that lacks the named parameters.
func (l Line) without(names ...string) Line {
	return slices.DeleteFunc(slices.Clone(l), func(p Param) bool { return slices.ContainsFunc(names, p.Is) })
}
