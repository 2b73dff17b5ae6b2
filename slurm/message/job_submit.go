package message

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/job"
	"muster/slurm"
	"muster/slurm/sbatch"
)

// component is one job_desc_msg of a submission.
type component struct {
	script      string
	environment []string
	argv        []string
	dir         string
	options     []string
	minCPUs     uint32
	rlimits     []job.Rlimit
}

// Submit converts a job_submit_req.
func Submit(body *Object, caller *api.Caller, now time.Time) (*api.SubmitRequest, error) {
	script := body.get("script", text)
	objects := body.objects("jobs", sbatch.MaxComponents)
	single := body.object("job")
	if (single == nil) == (len(objects) == 0) {
		body.failf(Invalid, "", `specify either "job" or "jobs"`)
	}
	if single != nil {
		objects = append(objects, single)
	}
	if err := body.finish(); err != nil {
		return nil, err
	}
	components := make([]*component, len(objects))
	for i, o := range objects {
		components[i] = readComponent(o, caller)
		if i > 0 {
			warnLeaderOnly(o, components[0], components[i])
		}
	}
	leader := components[0]
	leader.script = cmp.Or(script, leader.script)
	checkLeader(objects[0], leader)
	if err := body.report.err; err != nil {
		return nil, err
	}
	remote := sbatch.Remote{
		Script:           []byte(leader.script),
		IgnoreDirectives: true,
		Independent:      true,
		Argv:             leader.argv,
		Environment:      filterEnvironment(objects[0], leader.environment),
		Dir:              leader.dir,
		UID:              caller.UID,
		Now:              now,
	}
	for _, c := range components {
		remote.Options = append(remote.Options, slices.Concat(c.options, environmentOptions(leader.environment)))
	}
	request, warnings, err := remote.Request()
	if err != nil {
		return nil, &Error{Kind: Invalid, Text: err.Error()}
	}
	for _, w := range warnings {
		body.warnf("", "%s", w)
	}
	for i, c := range components {
		r := &request.Jobs[i].Request
		r.Batch.Rlimits = c.rlimits
		raiseCPUs(&r.Size, c.minCPUs)
	}
	return request, nil
}

// checkLeader checks the fields that Slurm requires in a job, or in its first component.
func checkLeader(o *Object, c *component) {
	switch {
	case c.script == "":
		o.failf(MissingScript, "script", "the batch script is empty or missing")
	case c.dir == "":
		o.failf(MissingDirectory, "current_working_directory", "the working directory is required")
	case len(c.environment) == 0:
		o.failf(MissingEnvironment, "environment", `the environment is required, such as ["PATH=/usr/bin:/bin"]`)
	}
	if strings.Contains(c.script, "\n#SBATCH") {
		o.warnf("script", "Ignoring #SBATCH lines, as slurmrestd does: set the fields of the job instead")
	}
}

// warnLeaderOnly warns about the fields of a later component that only the first component can set.
func warnLeaderOnly(o *Object, leader, c *component) {
	const format = "Ignoring field %q: all components use the value of the first"
	if c.script != "" && c.script != leader.script {
		o.warnf("script", format, "script")
	}
	if len(c.environment) > 0 && !slices.Equal(c.environment, leader.environment) {
		o.warnf("environment", format, "environment")
	}
	if len(c.argv) > 0 && !slices.Equal(c.argv, leader.argv) {
		o.warnf("argv", format, "argv")
	}
}

func readComponent(o *Object, caller *api.Caller) *component {
	c := &component{
		script:      o.get("script", text),
		environment: readEnvironment(o),
		argv:        o.list("argv"),
		minCPUs:     readMinCPUs(o),
		rlimits:     readRlimits(o),
	}
	for _, f := range jobFields {
		if f.option == "" {
			o.ignore("set it with an update after the submission", f.key)
			continue
		}
		value := o.get(f.key, f.convert)
		c.addOption(f.option, value)
		if f.option == "chdir" {
			c.dir = value
		}
	}
	c.readSwitches(o)
	c.readCompoundFields(o)
	c.readWarningSignal(o)
	skipUnusedJobFields(o, caller)
	_ = o.finish() // the caller checks the error of the whole body
	return c
}

// addOption adds an option with a value, unless the value is empty.
func (c *component) addOption(name, value string) {
	if value != "" {
		c.options = append(c.options, "--"+name+"="+value)
	}
}

// readSwitches reads the fields that select options without a value.
func (c *component) readSwitches(o *Object) {
	for _, f := range append([]jobField{{key: "hold", option: "hold"}}, jobSwitches...) {
		if o.get(f.key, boolean) == yes {
			c.options = append(c.options, "--"+f.option)
		}
	}
	if o.get("kill_on_node_fail", boolean) == no {
		c.options = append(c.options, "--no-kill")
	}
	switch o.get("requeue", boolean) {
	case yes:
		c.options = append(c.options, "--requeue")
	case no:
		c.options = append(c.options, "--no-requeue")
	}
	c.options = append(c.options, splitList(o.get("shared", choices(sharingOptions)))...)
	for _, flag := range o.flags("flags") {
		option, ok := jobFlags[flag]
		switch {
		case ok:
			c.options = append(c.options, option)
		case flag == "TEST_NOW_ONLY":
			o.failf(Unsupported, "flags", "TEST_NOW_ONLY is not supported: use sbatch --test-only")
		default:
			o.warnf("flags", "Ignoring flag %.40q: a submission cannot set it", flag)
		}
	}
}

// readCompoundFields reads the fields that do not correspond to the value of exactly one option.
func (c *component) readCompoundFields(o *Object) {
	c.addOption("nodes", readNodeCount(o))
	if t := o.get("begin_time", timestamp); t != "" {
		c.addOption("begin", "uts"+t)
	}
	if t := o.get("deadline", timestamp); t != "" {
		c.addOption("deadline", "uts"+t)
	}
	switch priority := o.get("priority", natural); priority {
	case "0":
		c.options = append(c.options, "--hold")
	case unlimited: // means not held
	default:
		c.addOption("priority", priority)
	}
	distribution := o.get("distribution", text)
	if size := o.get("distribution_plane_size", count16); size != "" {
		distribution = "plane=" + size
	}
	c.addOption("distribution", distribution)
	c.addOption("gpu-freq", strings.TrimPrefix(o.get("tres_freq", text), "gpu:"))
	switches := o.get("required_switches", count)
	switch wait := o.get("wait_for_switch", seconds); {
	case wait == "":
	case switches == "":
		o.warnf("wait_for_switch", "Ignoring field %q: it needs required_switches", "wait_for_switch")
	default:
		switches += "@" + wait
	}
	c.addOption("switches", switches)
}

// readWarningSignal reads the fields of --signal.
func (c *component) readWarningSignal(o *Object) {
	signal := o.get("kill_warning_signal", text)
	if isAbsent := signal == "" || signal == "0"; isAbsent && o.schema == nil {
		o.ignore("it needs kill_warning_signal", "kill_warning_flags", "kill_warning_delay")
		return
	}
	targets := o.get("kill_warning_flags", choices(map[string]string{"BATCH_JOB": "B", "RESERVATION_JOB": "R"}))
	if targets != "" {
		signal = strings.ReplaceAll(targets, ",", "") + ":" + signal
	}
	if delay := o.get("kill_warning_delay", natural); delay != "" {
		signal += "@" + delay
	}
	c.addOption("signal", signal)
}

// readEnvironment accepts a list of NAME=value entries or an object.
func readEnvironment(o *Object) []string {
	variables, isObject := o.fields["environment"].(map[string]any)
	if !isObject {
		return o.list("environment")
	}
	o.take("environment")
	var list []string
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		value, err := text(variables[name])
		if err != nil {
			o.failf(WrongType, "environment", "variable %.80q: %v", name, err)
		}
		list = append(list, name+"="+value)
	}
	return list
}

// filterEnvironment removes the entries that cannot reach the job, and warns about them. Clients send an
// empty entry to meet the requirement of an environment.
func filterEnvironment(o *Object, environment []string) []string {
	var kept []string
	for _, entry := range environment {
		name, _, hasValue := strings.Cut(entry, "=")
		isSetting := name == "SLURM_UMASK" || name == "SLURM_GET_USER_ENV"
		switch {
		case entry == "":
		case !hasValue || name == "":
			o.warnf("environment", "Ignoring the entry %.80q: use NAME=value", entry)
		case slurm.IsJobVariable(name) && !isSetting:
			o.warnf("environment", "Ignoring the variable %.80s: Muster sets it for each job", name)
		default:
			kept = append(kept, entry)
		}
	}
	return kept
}

// environmentOptions returns the options that make sbatch treat an environment as slurmrestd does.
func environmentOptions(environment []string) []string {
	var options []string
	if slices.Contains(environment, "SLURM_GET_USER_ENV=1") {
		options = append(options, "--get-user-env")
	}
	if slices.ContainsFunc(environment, func(entry string) bool { return strings.HasPrefix(entry, "SLURM_JWT=") }) {
		options = append(options, "--export=SLURM_JWT,ALL") // sbatch exports a token only by name
	}
	return options
}

func readRlimits(o *Object) []job.Rlimit {
	var limits []job.Rlimit
	names, _ := slurm.PropagatedLimits("ALL") // ALL is always valid
	for _, name := range names {
		value, ok := o.read("rlimits/"+strings.ToLower(name), natural)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil { // only unlimited is not a number
			n = math.MaxUint64
		}
		limits = append(limits, job.Rlimit{Name: name, Value: n})
	}
	return limits
}

func readMinCPUs(o *Object) uint32 {
	value, ok := o.read("minimum_cpus", count)
	n, err := strconv.ParseUint(value, 10, 31)
	if ok && err != nil {
		o.failf(Invalid, "minimum_cpus", "%s is too large", value)
	}
	return uint32(n)
}

// raiseCPUs makes a job request at least minCPUs in total, for which sbatch has no option. It adds tasks,
// or CPUs to each task if the job fixes the number of tasks.
func raiseCPUs(s *job.Size, minCPUs uint32) {
	want := uint64(minCPUs)
	perTask := uint64(max(s.CPUsPerTask, 1))
	tasks := uint64(s.Tasks)
	if tasks == 0 {
		tasks = uint64(max(s.MinNodes, 1)) * uint64(max(s.TasksPerNode, 1))
	}
	switch {
	case tasks*perTask >= want:
	case s.Tasks == 0 && s.TasksPerNode == 0:
		s.Tasks = uint32((want + perTask - 1) / perTask)
	default:
		s.CPUsPerTask = uint16(min((want+tasks-1)/tasks, math.MaxUint16))
	}
}

// checkOwner checks that a user or group field, if it is set, holds the caller's name or ID.
func checkOwner(o *Object, key, name string, id uint32) {
	value := o.get(key, text)
	if value != "" && value != name && value != fmt.Sprint(id) {
		o.failf(Denied, key, "must be %q or absent, because a request acts as its authenticated user", name)
	}
}
