package message

import (
	"slices"
	"strings"

	"muster/api"
	"muster/slurm"
)

// maxObjects is the most partitions or reservations in one request. Each costs an RPC.
const maxObjects = 100

// field maps a field of a message onto a field of scontrol update.
type field struct {
	key     string
	convert converter
	name    string
}

func readPairs(o *Object, fields []field) []api.Pair {
	var pairs []api.Pair
	for _, f := range fields {
		if value, ok := o.read(f.key, f.convert); ok {
			pairs = append(pairs, api.Pair{Name: f.name, Value: value})
		}
	}
	return pairs
}

// rejectLike rejects the keys with the reason that scontrol gives for the named field.
func (o *Object) rejectLike(entity slurm.Entity, name string, keys ...string) {
	o.reject(slurm.UnsupportedFieldHint(entity, name), keys...)
}

// skipEnvelope takes the fields that a request has because Slurm uses the type of a response for it.
func skipEnvelope(o *Object) {
	for _, key := range []string{"meta", "errors", "warnings", "last_update"} {
		o.take(key)
	}
}

var nodeFields = []field{
	{"comment", text, "Comment"},
	{"extra", text, "Extra"},
	{"features", csv, "Features"},
	{"features_act", csv, "ActiveFeatures"},
	{"gres", text, "Gres"},
	{"reason", text, "Reason"},
	{"weight", natural, "Weight"},
}

var nodeStates = map[string]string{
	"DOWN": "DOWN", "DRAIN": "DRAIN", "FAIL": "FAIL", "FUTURE": "FUTURE", "IDLE": "IDLE", "RESUME": "RESUME",
	"UNDRAIN": "UNDRAIN", "REBOOT_CANCELED": "CANCEL_REBOOT",
}

// UpdateNodes converts an update_node_msg. If names is "", the message must name the nodes.
func UpdateNodes(o *Object, names string) (*api.UpdateRequest, error) {
	given := o.get("name", csv)
	switch {
	case names == "" && given == "":
		o.failf(Invalid, "name", "the node names are required")
	case names == "":
		names = given
	case given != "" && given != names:
		o.warnf("name", "Ignoring field %q: the path names the node", "name")
	}
	pairs := append([]api.Pair{{Name: "NodeName", Value: names}}, readPairs(o, nodeFields)...)
	if state := o.get("state", choices(nodeStates)); strings.Contains(state, ",") {
		o.failf(Invalid, "state", "give one state in each request, not %s", state)
	} else if state != "" {
		pairs = append(pairs, api.Pair{Name: "State", Value: state})
	}
	o.rejectLike(slurm.UpdateNode, "NodeAddr", "address", "hostname")
	o.rejectLike(slurm.UpdateNode, "ResumeAfter", "resume_after")
	o.rejectLike(slurm.UpdateNode, "Topology", "topology_str")
	o.ignore("bind tasks with srun --cpu-bind", "cpu_bind")
	o.ignore("the reason is recorded with the authenticated user", "reason_uid")
	return &api.UpdateRequest{Action: "update", Pairs: pairs}, o.finish()
}

// CreateNodes converts a request that holds a NodeName line of slurm.conf.
func CreateNodes(o *Object) (*api.UpdateRequest, error) {
	request := &api.UpdateRequest{Action: "create"}
	isQuoted := false
	isSeparator := func(r rune) bool {
		isQuoted = isQuoted != (r == '"')
		return !isQuoted && strings.ContainsRune(slurm.Blanks, r)
	}
	for word := range strings.FieldsFuncSeq(o.get("node_conf", text), isSeparator) {
		name, value, ok := strings.Cut(word, "=")
		if !ok {
			o.failf(Invalid, "node_conf", "expected Name=value, not %.40q", word)
		}
		request.Pairs = append(request.Pairs, api.Pair{Name: name, Value: strings.Trim(value, `"`)})
	}
	if len(request.Pairs) == 0 {
		o.failf(Invalid, "node_conf", "the node's configuration is required, such as NodeName=n5 CPUs=8 State=FUTURE")
	}
	skipEnvelope(o)
	return request, o.finish()
}

// Change holds the fields for a partition or reservation, which is created if it does not exist.
type Change struct {
	Name  string     // may be empty for a new reservation
	Pairs []api.Pair // without the name
}

// Request returns the request that updates the object if it exists, and otherwise creates it. nameField is
// scontrol's field for the object's name.
func (c Change) Request(nameField string, exists bool) *api.UpdateRequest {
	request := &api.UpdateRequest{Action: "create", Pairs: c.Pairs}
	if exists {
		request.Action = "update"
	}
	if c.Name != "" {
		request.Pairs = slices.Concat([]api.Pair{{Name: nameField, Value: c.Name}}, c.Pairs)
	}
	return request
}

var partitionFields = []field{
	{"accounts/allowed", text, "AllowAccounts"},
	{"accounts/deny", text, "DenyAccounts"},
	{"alternate", text, "Alternate"},
	{"defaults/job", text, "JobDefaults"},
	{"defaults/partition_memory_per_cpu", megabytes(count), "DefMemPerCPU"},
	{"defaults/partition_memory_per_node", megabytes(count), "DefMemPerNode"},
	{"defaults/time", natural, "DefaultTime"},
	{"grace_time", natural, "GraceTime"},
	{"groups/allowed", text, "AllowGroups"},
	{"maximums/cpus_per_node", natural, "MaxCPUsPerNode"},
	{"maximums/cpus_per_socket", natural, "MaxCPUsPerSocket"},
	{"maximums/nodes", natural, "MaxNodes"},
	{"maximums/partition_memory_per_cpu", megabytes(count), "MaxMemPerCPU"},
	{"maximums/partition_memory_per_node", megabytes(count), "MaxMemPerNode"},
	{"maximums/time", natural, "MaxTime"},
	{"minimums/nodes", natural, "MinNodes"},
	{"nodes/configured", csv, "Nodes"},
	{"partition/oversubscribe", text, "OverSubscribe"},
	{"partition/exclusive", text, "Exclusive"},
	{"partition/state", csv, "State"},
	{"priority/job_factor", natural, "PriorityJobFactor"},
	{"priority/tier", natural, "PriorityTier"},
	{"qos/allowed", text, "AllowQos"},
	{"qos/assigned", text, "QOS"},
	{"qos/deny", text, "DenyQos"},
	{"tres/billing_weights", text, "TRESBillingWeights"},
}

var preemptModes = map[string]string{
	"CANCEL": "CANCEL", "CLUSTER_GLOBAL": "CLUSTER_GLOBAL", "DISABLED": "OFF", "REQUEUE": "REQUEUE", "SUSPEND": "SUSPEND",
}

// partitionFlags maps the flags of a partition onto fields. The suffix _CLEAR turns a flag off.
var partitionFlags = map[string]string{
	"DEFAULT": "Default", "HIDDEN": "Hidden", "LLN": "LLN", "NO_ROOT": "DisableRootJobs", "REQ_RESV": "ReqResv", "ROOT_ONLY": "RootOnly",
}

// Partitions converts a request to create or update partitions.
func Partitions(body *Object) ([]Change, error) {
	var changes []Change
	for _, o := range body.objects("partitions", maxObjects) {
		changes = append(changes, readPartition(o))
	}
	if len(changes) == 0 {
		body.failf(Invalid, "partitions", "at least one partition is required")
	}
	skipEnvelope(body)
	return changes, body.finish()
}

func readPartition(o *Object) Change {
	c := Change{Name: o.get("name", text), Pairs: readPairs(o, partitionFields)}
	if c.Name == "" {
		o.failf(Invalid, "name", "the partition's name is required")
	}
	switch mode := o.get("preempt_mode", choices(preemptModes)); mode {
	case "":
	case "CLUSTER_GLOBAL":
		o.warnf("preempt_mode", "Ignoring CLUSTER_GLOBAL: only cluster.toml can remove a partition's own mode")
	default:
		c.Pairs = append(c.Pairs, api.Pair{Name: "PreemptMode", Value: mode})
	}
	for _, flag := range o.flags("flags") {
		base, isCleared := strings.CutSuffix(flag, "_CLEAR")
		name, ok := partitionFlags[base]
		switch {
		case !ok:
			o.failf(Unsupported, "flags", "flag %.40q is unknown or not supported", flag)
		case isCleared:
			c.Pairs = append(c.Pairs, api.Pair{Name: name, Value: "NO"})
		default:
			c.Pairs = append(c.Pairs, api.Pair{Name: name, Value: "YES"})
		}
	}
	o.rejectLike(slurm.UpdatePartition, "AllocNodes", "nodes/allowed_allocation")
	o.rejectLike(slurm.UpdatePartition, "OverTimeLimit", "maximums/over_time_limit")
	o.rejectLike(slurm.UpdatePartition, "Topology", "topology")
	o.ignore("Muster does not power nodes up or down", "suspend_time", "timeouts")
	o.ignore("bind tasks with srun --cpu-bind", "cpus/task_binding")
	o.ignore("use partition_memory_per_cpu or partition_memory_per_node", "defaults/memory_per_cpu", "maximums/memory_per_cpu")
	o.ignore("use partition/oversubscribe", "maximums/shares", "maximums/oversubscribe")
	o.ignore("it is read-only", "cluster", "cpus/total", "node_sets", "nodes/total", "select_type", "tres/configured")
	_ = o.finish() // the caller returns the error of the whole body
	return c
}

var reservationFields = []field{
	{"start_time", timestamp, "StartTime"},
	{"end_time", timestamp, "EndTime"},
	{"accounts", csv, "Accounts"},
	{"comment", text, "Comment"},
	{"core_count", count, "CoreCnt"},
	{"groups", csv, "Groups"},
	{"licenses", csv, "Licenses"},
	{"max_start_delay", seconds, "MaxStartDelay"},
	{"node_count", count, "NodeCnt"},
	{"node_list", csv, "Nodes"},
	{"partition", text, "PartitionName"},
	{"users", csv, "Users"},
	{"features", text, "Features"},
}

// Reservations converts a request to create or update reservations.
func Reservations(body *Object) ([]Change, error) {
	var changes []Change
	for _, o := range body.objects("reservations", maxObjects) {
		c, _ := Reservation(o) // the error is returned below
		changes = append(changes, c)
	}
	if len(changes) == 0 {
		body.failf(Invalid, "reservations", "at least one reservation is required")
	}
	return changes, body.finish()
}

// Reservation converts a reservation_desc_msg.
func Reservation(o *Object) (Change, error) {
	c := Change{Name: o.get("name", text), Pairs: readPairs(o, reservationFields)}
	duration := api.Pair{Name: "Duration", Value: o.get("duration", count)}
	resources := api.Pair{Name: "TRES", Value: readTRESList(o)}
	var flags []string
	for _, flag := range o.flags("flags") {
		switch flag {
		case "DURATION_PLUS":
			duration.Op = "+"
		case "DURATION_MINUS":
			duration.Op = "-"
		case "TRES_PER_NODE":
			resources.Name = "TRESPerNode"
		case "SKIP":
			c.Pairs = append(c.Pairs, api.Pair{Name: "Skip"})
		case "ALL_NODES":
			c.Pairs = append(c.Pairs, api.Pair{Name: "Nodes", Value: "ALL"})
		case "SPEC_NODES", "REOCCURRING": // follow from other fields
		case "PURGE_COMP":
			flags = append(flags, strings.TrimSuffix("+PURGE_COMP="+o.get("purge_completed/time", seconds), "="))
		case "NO_HOLD_JOBS_AFTER_END":
			flags = append(flags, "+"+flag)
		default:
			if name, isRemoved := strings.CutPrefix(flag, "NO_"); isRemoved {
				flags = append(flags, "-"+name)
			} else {
				flags = append(flags, "+"+flag)
			}
		}
	}
	for _, p := range []api.Pair{duration, resources, {Name: "Flags", Value: strings.Join(flags, ",")}} {
		if p.Value != "" {
			c.Pairs = append(c.Pairs, p)
		}
	}
	o.ignore("it needs the flag PURGE_COMP", "purge_completed/time")
	o.rejectLike(slurm.UpdateReservation, "BurstBuffer", "burst_buffer")
	return c, o.finish()
}

// readTRESList converts a list of {"type", "name", "count"} into TYPE[/NAME]=COUNT,...
func readTRESList(o *Object) string {
	var items []string
	for _, item := range o.objects("tres", maxObjects) {
		name := strings.TrimSuffix(item.get("type", text)+"/"+item.get("name", text), "/")
		items = append(items, name+"="+item.get("count", natural))
		item.take("id")   // follows from the type and the name
		_ = item.finish() // the caller returns the error of the whole body
	}
	return strings.Join(items, ",")
}
