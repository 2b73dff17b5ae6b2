package message

import (
	"maps"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
)

// JobUpdate is a change to a job.
type JobUpdate struct {
	Pairs []api.Pair // for scontrol update, without JobId
	Verb  string     // "hold", "release" or ""
}

// updateOnlyFields lists the fields whose syntax in scontrol differs from their syntax in sbatch.
var updateOnlyFields = []field{
	{"begin_time", timestamp, "StartTime"},
	{"deadline", timestamp, "Deadline"},
	{"minimum_cpus", count, "NumCPUs"},
	{"requeue", boolean, "Requeue"},
	{"required_switches", natural, "Switches"},
	{"shared", choices(map[string]string{"OVERSUBSCRIBE": yes}), "OverSubscribe"},
	{"tres_freq", text, "TresFreq"},
	{"tres_per_job", tres, "TresPerJob"},
	{"tres_per_socket", tres, "TresPerSocket"},
	{"wait_for_switch", count, "wait-for-switch"},
}

// UpdateJob converts a job_desc_msg that changes a job.
func UpdateJob(body *Object, caller *api.Caller) (*JobUpdate, error) {
	const fixed = "it cannot be changed after the submission"
	o := body
	if nested := body.object("job"); nested != nil { // the form of a submission
		o = nested
	}
	u := &JobUpdate{Pairs: readPairs(o, updateOnlyFields)}
	for _, f := range slices.Concat(jobSwitches, jobFields) {
		if f.update == "" {
			o.reject(fixed, f.key)
		} else if value, ok := o.read(f.key, f.convert); ok {
			u.Pairs = append(u.Pairs, api.Pair{Name: f.update, Value: value})
		}
	}
	if nodes := readNodeCount(o); nodes != "" {
		u.Pairs = append(u.Pairs, api.Pair{Name: "NumNodes", Value: nodes})
	}
	hold := o.get("hold", boolean)
	priority := o.get("priority", natural)
	switch {
	case hold == yes || priority == "0":
		u.Verb = "hold"
	case hold == no || priority == unlimited:
		u.Verb = "release"
	}
	if priority != "" && priority != "0" && priority != unlimited {
		u.Pairs = append(u.Pairs, api.Pair{Name: "Priority", Value: priority})
	}
	o.reject(fixed, "distribution", "distribution_plane_size", "flags", "kill_on_node_fail",
		"kill_warning_delay", "kill_warning_flags", "kill_warning_signal", "rlimits")
	o.ignore(fixed, "argv", "environment", "script")
	skipUnusedJobFields(o, caller)
	if len(u.Pairs) == 0 && u.Verb == "" {
		o.failf(Invalid, "", "no changes specified")
	}
	if o != body {
		_ = o.finish() // the error is returned below
	}
	return u, body.finish()
}

// Kill is a request to cancel, signal or requeue jobs.
type Kill struct {
	Request api.CancelRequest
	// Requeue is set by FEDERATION_REQUEUE, the only way to requeue a job before v0.0.45.
	Requeue bool
	Verbose bool // also report the jobs for which the request succeeded
}

// KillJob converts the signal and the flags of a request for one job.
func KillJob(query *Object, id string) (*Kill, error) {
	k := readSignal(query, "FULL_JOB")
	k.Request.Jobs = []string{id}
	return k, query.finish()
}

// KillJobs converts a kill_jobs_msg.
func KillJobs(o *Object) (*Kill, error) {
	k := readSignal(o, "FULL_STEPS_ONLY")
	r := &k.Request
	r.Jobs = readJobIDs(o)
	filters := map[string]*[]string{
		"account": &r.Accounts, "job_name": &r.Names, "partition": &r.Partitions, "qos": &r.QOS,
		"reservation": &r.Reservations, "user_id": &r.Users, "user_name": &r.Users, "wckey": &r.WCKeys,
	}
	hasFilter := false
	for _, key := range slices.Sorted(maps.Keys(filters)) {
		if value := o.get(key, text); value != "" {
			*filters[key] = []string{value}
			hasFilter = true
		}
	}
	if nodes := o.get("nodes", csv); nodes != "" {
		names, err := hostlist.Expand(nodes)
		if err != nil || len(names) == 0 {
			o.failf(Invalid, "nodes", "invalid node list %.80q", nodes)
		}
		r.Nodes = names
	}
	states := map[string]job.State{"PENDING": job.Pending, "RUNNING": job.Running, "SUSPENDED": job.Suspended}
	for _, name := range o.flags("job_state") {
		state, ok := states[name]
		if !ok {
			o.failf(Invalid, "job_state", "cannot select %.40q: use PENDING, RUNNING or SUSPENDED", name)
		}
		r.States = append(r.States, state)
	}
	hasFilter = hasFilter || len(r.Nodes) > 0 || len(r.States) > 0
	if !hasFilter && len(r.Jobs) == 0 {
		o.failf(Invalid, "", "no job identification provided: give jobs or a filter, such as user_name")
	}
	if k.Requeue {
		o.failf(Unsupported, "flags", "FEDERATION_REQUEUE applies only to a single job: use POST jobs/requeue")
	}
	return k, o.finish()
}

// readSignal reads the signal and the flags. defaultFlag applies if there are no flags.
func readSignal(o *Object, defaultFlag string) *Kill {
	const sigkill = 9
	k := &Kill{}
	r := &k.Request
	if name := o.get("signal", text); name != "" {
		number, ok := slurm.ParseAnySignal(name)
		if !ok {
			o.failf(WrongType, "signal", "unknown signal %.40q", name)
		}
		r.Signal = number
	}
	flags := o.flags("flags")
	if len(flags) == 0 {
		flags = []string{defaultFlag}
	}
	for _, flag := range flags {
		switch flag {
		case "BATCH_JOB":
			r.Batch = true
		case "FULL_JOB":
			r.Full = true
		case "CRON_JOBS":
			r.Cron = true
		case "FEDERATION_REQUEUE":
			k.Requeue = true
		case "VERBOSE":
			k.Verbose = true
		case "ARRAY_TASK", "FULL_STEPS_ONLY", "NO_SIBLING_JOBS": // the default behavior
		case "HURRY", "OUT_OF_MEMORY", "RESERVATION_JOB", "WARNING_SENT":
			o.warnf("flags", "Ignoring flag %q: it has no effect in Muster", flag)
		default:
			o.failf(WrongType, "flags", "unknown flag %.40q", flag)
		}
	}
	if (r.Signal == 0 || r.Signal == sigkill) && !r.Batch { // a cancellation
		r.Signal = 0
		r.Full = false
	}
	return k
}

func readJobIDs(o *Object) []string {
	list := o.get("jobs", csv)
	if list == "" {
		return nil
	}
	ids := slurm.SplitOutsideBrackets(list, ',')
	for _, id := range ids {
		if _, err := slurm.ParseJobSpec(id); err != nil {
			o.failf(Invalid, "jobs", "invalid job ID %.40q", id)
			return nil
		}
	}
	return ids
}

// RequeueJob converts the query parameters of a request to requeue one job. A parameter without a value
// counts as true.
func RequeueJob(query *Object, id string) (*api.ControlRequest, error) {
	var flags []string
	for _, name := range []string{"Incomplete", "Hold", "SpecialExit"} {
		if query.fields[name] == "" {
			query.fields[name] = true
		}
		if query.get(name, boolean) == yes {
			flags = append(flags, strings.ToUpper(name))
		}
	}
	return newRequeue(query, []string{id}, flags), query.finish()
}

// RequeueJobs converts the body of a request to requeue several jobs.
func RequeueJobs(o *Object) (*api.ControlRequest, error) {
	request := newRequeue(o, readJobIDs(o), o.flags("flags"))
	if len(request.Jobs) == 0 {
		o.failf(Invalid, "jobs", "no job IDs provided")
	}
	return request, o.finish()
}

func newRequeue(o *Object, ids, flags []string) *api.ControlRequest {
	request := &api.ControlRequest{Verb: "requeue", Jobs: ids}
	for _, flag := range flags {
		switch flag {
		case "HOLD":
			request.Verb = "requeuehold"
		case "SPECIALEXIT":
			request.Special = true
		case "INCOMPLETE":
			request.Incomplete = true
		default:
			o.failf(WrongType, "flags", "unknown flag %.40q: use Incomplete, Hold or SpecialExit", flag)
		}
	}
	if request.Special && request.Verb != "requeuehold" {
		o.failf(Invalid, "", "SpecialExit requires Hold")
	}
	return request
}
