package message

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	jobfield "muster/slurm/field"
)

// jobField maps a field of job_desc_msg onto sbatch and scontrol.
type jobField struct {
	key     string
	convert converter
	option  string // long option of sbatch; "" if a submission cannot set the field
	update  string // field of scontrol update; "" if an update cannot change the field
}

// jobFields lists the fields whose value is the value of one option, and jobSwitches those that select an option
// without a value.
var jobFields, jobSwitches = listJobFields()

func listJobFields() (values, switches []jobField) {
	values = slices.Clone(irregularJobFields)
	for _, f := range jobfield.All {
		if f.REST == "" {
			continue
		}
		switch kind := f.Value.(type) {
		case jobfield.Number:
			values = append(values, jobField{f.REST, declaredNumber(kind), f.Option.Name, f.Update})
		case jobfield.Text, jobfield.Signal, jobfield.Formatted:
			values = append(values, jobField{f.REST, text, f.Option.Name, f.Update})
		case jobfield.Count:
			values = append(values, jobField{f.REST, count16, f.Option.Name, f.Update})
		case jobfield.Megabytes:
			values = append(values, jobField{f.REST, count, f.Option.Name, f.Update})
		case jobfield.Flag:
			switches = append(switches, jobField{f.REST, boolean, f.Option.Name, f.Update})
		}
	}
	slices.SortFunc(values, func(a, b jobField) int { return strings.Compare(a.key, b.key) })
	return values, switches
}

// declaredNumber converts a count or a number of seconds. Other strings, such as "5m", are left to the option's parser.
func declaredNumber(kind jobfield.Number) converter {
	return func(value any) (string, error) {
		digits, err := natural(value)
		if _, isString := value.(string); isString && err != nil {
			return text(value)
		}
		switch n, parseErr := strconv.ParseInt(digits, 10, 64); {
		case parseErr != nil:
			return digits, err
		case n == 0 && kind.Optional == nil:
			return "", nil
		default:
			return kind.Format(n), nil
		}
	}
}

var irregularJobFields = []jobField{
	{"account_gather_frequency", text, "acctg-freq", ""},
	{"array", text, "array", ""},
	{"batch_features", text, "batch", ""},
	{"burst_buffer", text, "bb", ""},
	{"cluster_constraint", text, "cluster-constraint", ""},
	{"container", text, "container", ""},
	{"container_id", text, "container-id", ""},
	{"container_type", text, "container-type", ""},
	{"core_specification", count16, "core-spec", "CoreSpec"},
	{"cpu_frequency", text, "cpu-freq", ""},
	{"cpus_per_tres", gpuCounts, "cpus-per-gpu", ""},
	{"dependency", text, "dependency", "Dependency"},
	{"end_time", timestamp, "", "EndTime"},
	{"excluded_nodes", csv, "exclude", "ExcNodeList"},
	{"mail_type", choices(mailTypes), "mail-type", "MailType"},
	{"mcs_label", text, "mcs-label", ""},
	{"memory_per_cpu", megabytes(count), "mem-per-cpu", "MinMemoryCPU"},
	{"memory_per_node", megabytes(natural), "mem", "MinMemoryNode"},
	{"memory_per_tres", gpuCounts, "mem-per-gpu", ""},
	{"nice", integer, "nice", "Nice"},
	{"oom_kill_step", boolean, "oom-kill-step", ""},
	{"open_mode", choices(map[string]string{"APPEND": "append", "TRUNCATE": "truncate"}), "open-mode", ""},
	{"partition", text, "partition", "Partition"},
	{"profile", choices(profiles), "profile", ""},
	{"required_nodes", csv, "nodelist", "ReqNodeList"},
	{"segment_size", count16, "segment", ""},
	{"selinux_context", text, "context", ""},
	{"site_factor", count, "", "SiteFactor"},
	{"tasks", count, "ntasks", "NumTasks"},
	{"thread_specification", count16, "thread-spec", "ThreadSpec"},
	{"time_limit", count, "time", "TimeLimit"},
	{"time_minimum", count, "time-min", "TimeMin"},
	{"tres_bind", tres, "tres-bind", "TresBind"},
	{"tres_per_job", gpuCounts, "gpus", ""},
	{"tres_per_node", tres, "gres", "TresPerNode"},
	{"tres_per_socket", gpuCounts, "gpus-per-socket", ""},
	{"tres_per_task", tres, "tres-per-task", "TresPerTask"},
	{"wait_all_nodes", boolean, "wait-all-nodes", ""},
}

var mailTypes = map[string]string{
	"BEGIN": "BEGIN", "END": "END", "FAIL": "FAIL", "REQUEUE": "REQUEUE", "STAGE_OUT": "STAGE_OUT",
	"ARRAY_TASKS": "ARRAY_TASKS", "INVALID_DEPENDENCY": "INVALID_DEPEND",
	"TIME=100%": "TIME_LIMIT", "TIME=90%": "TIME_LIMIT_90", "TIME=80%": "TIME_LIMIT_80", "TIME=50%": "TIME_LIMIT_50",
}

var profiles = map[string]string{
	"NOT_SET": "", "NONE": "none", "ENERGY": "energy", "LUSTRE": "lustre", "NETWORK": "network", "TASK": "task",
}

// jobFlags maps the flags of a job onto options. Slurm's other flags are internal to its daemons.
var jobFlags = map[string]string{
	"CONSOLIDATE_SEGMENTS":       "--consolidate-segments",
	"EXPEDITED_REQUEUE":          "--requeue=expedite",
	"EXTERNAL_JOB":               "--external",
	"GRES_BINDING_DISABLED":      "--gres-flags=disable-binding",
	"GRES_BINDING_ENFORCED":      "--gres-flags=enforce-binding",
	"KILL_INVALID_DEPENDENCY":    "--kill-on-invalid-dep=yes",
	"NO_KILL_INVALID_DEPENDENCY": "--kill-on-invalid-dep=no",
	"PREFER_MINIMUM_NODE_COUNT":  "--use-min-nodes",
	"SPREAD_JOB":                 "--spread-job",
	"SPREAD_SEGMENTS":            "--spread-segments",
	"STEPMGR_ENABLED":            "--stepmgr",
}

var sharingOptions = map[string]string{
	"NONE": "--exclusive", "OVERSUBSCRIBE": "--oversubscribe",
	"USER": "--exclusive=user", "MCS": "--exclusive=mcs", "TOPO": "--exclusive=topo",
}

// skipUnusedJobFields takes the fields that neither a submission nor an update can set.
func skipUnusedJobFields(o *Object, caller *api.Caller) {
	o.reject("use scrontab", "crontab")
	o.reject("a batch job waits in the queue", "immediate")
	o.reject("Muster has no SPANK plugins", "spank_environment")
	o.ignore("it applies only to interactive jobs", "allocation_node_list", "allocation_node_port", "reserve_ports",
		"x11", "x11_magic_cookie", "x11_target_host", "x11_target_port")
	o.ignore("bind tasks with the options of srun", "cpu_binding", "cpu_binding_flags", "memory_binding", "memory_binding_type")
	o.ignore("Muster does not schedule by board", "minimum_boards_per_node", "minimum_sockets_per_board", "tasks_per_board")
	o.ignore("a running job keeps the memory that it requested", "memory_update_delay", "memory_update_margin")
	o.ignore("nodes that must reboot for a job do so immediately", "delay_boot")
	o.ignore("Muster does not power nodes up or down", "power_flags")
	o.ignore("a job gets the CPUs that its tasks need", "maximum_cpus")
	o.ignore("the controller assigns it", "job_id", "step_id", "hetjob_group")
	checkOwner(o, "user_id", caller.User, caller.UID)
	checkOwner(o, "group_id", caller.Group, caller.GID)
}

// readNodeCount returns the node count in the syntax of --nodes, or "".
func readNodeCount(o *Object) string {
	// A list holds the minimum and the maximum.
	_, isList := o.fields["nodes"].([]any)
	convert := text
	if isList {
		convert = csv
	}
	nodes := o.get("nodes", convert)
	if isList {
		nodes = strings.ReplaceAll(nodes, ",", "-")
	}
	minimum := o.get("minimum_nodes", count)
	maximum := o.get("maximum_nodes", count)
	switch {
	case nodes != "" && minimum+maximum != "":
		o.warnf("nodes", "Ignoring field %q: minimum_nodes and maximum_nodes override it", "nodes")
	case nodes != "":
		return nodes
	}
	if maximum == "" || maximum == unlimited {
		return minimum
	}
	return cmp.Or(minimum, "1") + "-" + maximum
}
