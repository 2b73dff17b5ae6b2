package opt

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"muster/api"
	"muster/internal/hostlist"
	"muster/internal/strerror"
	"muster/internal/textfile"
	"muster/job"
	"muster/slurm"
)

// Finish validates one component's options against each other and derives the values that follow
// from them. The checks run in Slurm's order, so the same error is reported first.
func (o *Options) Finish() error {
	for _, step := range []func() error{
		o.checkGPUs,
		o.checkMemory,
		o.checkSharing,
		o.checkSpecialized,
		o.checkCPUs,
		o.expandNodeLists,
		o.checkArbitrary,
		o.checkEmptyNames,
		o.checkTimes,
		o.applyHint,
		o.checkEmptyNodeList,
		o.reconcileNodeCount,
		o.checkSegment,
		o.checkPlane,
		o.checkThreads,
		o.checkMailUser,
		o.listOptions,
		o.checkPropagate,
		o.checkGRES,
		o.checkBatchFeatures,
		o.checkHangDetection,
		o.checkAutoResume,
		o.checkRecovery,
		o.checkContainer,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	if o.in.Program == Srun && o.Client.Parsable && !o.Step.Async {
		return &Error{Text: "--parsable requires --async.", Code: 1}
	}
	if o.Step.Exact && o.Step.Whole {
		return &Error{Text: "--exact and --whole are mutually exclusive.", Code: 1}
	}
	if o.Client.Quiet && o.Client.Verbose > 0 {
		return &Error{Text: "don't specify both --verbose (-v) and --quiet (-Q)", Code: 1}
	}
	return nil
}

// checkMailUser warns if mail was requested for a recipient that will not get any.
func (o *Options) checkMailUser() error {
	usable, skipped := slurm.MailRecipients(o.Job.Mail.User)
	if o.Job.Mail.Types == 0 || len(skipped) == 0 {
		return nil
	}
	o.warnOnce(fmt.Sprintf("warning: --mail-user: %.80q is not a mail address; mail goes to %s",
		strings.Join(skipped, ","), cmp.Or(usable, "the job's user")))
	return nil
}

func (o *Options) checkPropagate() error {
	if _, err := slurm.PropagatedLimits(o.Client.Propagate); err != nil {
		return &Error{Details: err.Error(), Text: "--propagate=" + o.Client.Propagate + " is not valid.", Code: 1}
	}
	return nil
}

// checkBatchFeatures checks that --batch names only features of --constraint. It warns unless the
// constraint gives every node those features, because the script always runs on the first node.
func (o *Options) checkBatchFeatures() error {
	if o.set["batch"] == Unset {
		return nil
	}
	constraint := o.Job.Placement.Constraint
	isOperator := func(r rune) bool { return strings.ContainsRune("&|,*()[]", r) }
	requested := strings.FieldsFunc(constraint, isOperator)
	isMissing := func(name string) bool { return !slices.Contains(requested, name) }
	if constraint == "" || slices.ContainsFunc(strings.FieldsFunc(o.batchFeatures, isOperator), isMissing) {
		return o.submitError("Job --batch option is invalid or not a subset of --constraint")
	}
	if constraint != o.batchFeatures && strings.ContainsAny(constraint, "|*") {
		o.warnIgnored("batch", "the script runs on the job's first node")
	}
	return nil
}

// checkSegment checks that a job larger than one segment consists of whole segments.
func (o *Options) checkSegment() error {
	size, nodes := o.Job.Placement.Segment, o.Job.Size.MinNodes
	fits := size == 0 || nodes <= size || nodes%size == 0
	if fits || len(o.Job.Size.NodeCounts) > 0 {
		return nil
	}
	return fatalf("--segment=%d does not fit the job size (%d): node count must be evenly divisible by segment size", size, nodes)
}

// isExplicit reports whether an option was given on the command line or in the script, as opposed
// to an environment variable.
func (o *Options) isExplicit(name string) bool {
	return o.set[name] == FromCommandLine || o.set[name] == FromDirective
}

func (o *Options) checkGPUs() error {
	if o.gresGPU && o.set["gpus-per-node"] != Unset {
		return fatalf("--gpus-per-node and --gres=gpu are mutually exclusive.")
	}
	if o.set["ntasks-per-gpu"] == Unset {
		return nil
	}
	for _, other := range []string{"tres-per-task", "gpus-per-task", "gpus-per-socket", "ntasks-per-node"} {
		// srun inherits SLURM_TRES_PER_TASK from the job's --cpus-per-task, which is no conflict.
		inheritedCPUsOnly := other == "tres-per-task" && !o.isExplicit(other) && len(o.Job.GRES.PerTask) == 0
		if o.in.Program == Srun && inheritedCPUsOnly {
			continue
		}
		if o.set[other] != Unset {
			return fatalf("--%s is mutually exclusive with --ntasks-per-gpu and SLURM_NTASKS_PER_GPU", other)
		}
	}
	return nil
}

// checkMemory selects the effective memory option. An explicit option overrides one from the
// environment; two of equal precedence are an error.
func (o *Options) checkMemory() error {
	names := []string{"mem", "mem-per-cpu", "mem-per-gpu"}
	var explicit, fromEnv []string
	for _, n := range names {
		switch {
		case o.isExplicit(n):
			explicit = append(explicit, n)
		case o.set[n] == FromEnvironment:
			fromEnv = append(fromEnv, n)
		}
	}
	switch {
	case len(explicit) > 1:
		return fatalf("--mem, --mem-per-cpu, and --mem-per-gpu are mutually exclusive.")
	case len(explicit) == 1:
		for _, overridden := range fromEnv {
			delete(o.values, overridden)
		}
		o.Job.Memory = o.memory[explicit[0]]
	case len(fromEnv) > 1:
		return fatalf("SLURM_MEM_PER_CPU, SLURM_MEM_PER_GPU, and SLURM_MEM_PER_NODE are mutually exclusive.")
	case len(fromEnv) == 1:
		o.Job.Memory = o.memory[fromEnv[0]]
	}
	if o.Job.Memory.Per == job.MemoryPerGPU {
		o.memPerGPU = o.Job.Memory.MB
		if o.memPerGPU == 0 {
			o.Job.Memory = job.Memory{}
		}
	}
	return nil
}

func (o *Options) checkSharing() error {
	if o.isExplicit("exclusive") && o.isExplicit("oversubscribe") {
		return fatalf("--exclusive and --oversubscribe options are mutually exclusive")
	}
	return nil
}

// checkSpecialized rejects --core-spec combined with --thread-spec.
func (o *Options) checkSpecialized() error {
	if o.set["core-spec"] != Unset && o.set["thread-spec"] != Unset {
		return fatalf("-S/--core-spec and --thred-spec options are mutually exclusive") // the typo is Slurm's
	}
	return nil
}

// checkCPUs resolves conflicts between per-task and per-GPU CPU counts; an explicit option
// overrides the environment. A batch script's environment repeats per-task resources in two
// variables, so such duplicates are an error only if both are explicit.
func (o *Options) checkCPUs() error {
	task := o.set["cpus-per-task"]
	gpu := o.set["cpus-per-gpu"]
	if o.taskCPUs && o.isExplicit("cpus-per-task") && o.isExplicit("tres-per-task") {
		return fatalf("You can not have --tres-per-task=cpu= and --cpus-per-task please use one or the other")
	}
	if o.taskGPUs && o.isExplicit("gpus-per-task") && o.isExplicit("tres-per-task") {
		return fatalf("You can not have --tres-per-task=gres/gpu= and --gpus-per-task please use one or the other")
	}
	if o.Job.Size.CPUsPerTask != 0 && task == Unset {
		task = o.set["tres-per-task"]
	}
	switch {
	case task == Unset || gpu == Unset:
	case (task == FromEnvironment) == (gpu == FromEnvironment):
		return fatalf("--cpus-per-task, --tres-per-task=cpu:#, and --cpus-per-gpu are mutually exclusive")
	case task == FromEnvironment:
		o.Job.Size.CPUsPerTask = 0
	default:
		o.Job.GRES.CPUsPerGPU = 0
	}
	return nil
}

// expandNodeLists expands --nodelist, --nodefile and --exclude.
func (o *Options) expandNodeLists() error {
	place := &o.Job.Placement
	if o.set["nodefile"] == FromEnvironment && o.set["nodelist"] != Unset {
		o.unset("nodefile") // SLURM_HOSTFILE only stands in for a missing node list
	}
	if o.set["nodefile"] != Unset && o.set["nodefile"] >= o.set["nodelist"] {
		isHostfile := o.set["nodefile"] == FromEnvironment
		if o.NodeFile == "" && !isHostfile {
			return &Error{Text: "Invalid --nodefile node file", Code: 255}
		}
		names, err := o.readNodeFile(o.NodeFile)
		if o.NodeFile == "" || err == nil && len(names) == 0 {
			err = errors.New("Hostlist is empty!") //lint:ignore ST1005 Slurm's text
		}
		if err != nil && isHostfile {
			return &Error{Details: err.Error(), Text: "Failure getting NodeNames from hostfile", Code: 1}
		}
		if err != nil {
			return &Error{Details: err.Error(), Text: "Invalid --nodefile node file", Code: 255}
		}
		place.Nodes = names
		if isHostfile {
			o.useHostfile()
		}
	} else if err := o.expandNodeList(&place.Nodes, true); err != nil {
		return err
	}
	if o.in.Program == Sbatch && place.Dist != "arbitrary" { // an arbitrary distribution lists a node once per task
		place.Nodes = uniqueNames(place.Nodes)
	}
	err := o.expandNodeList(&place.Exclude, false)
	place.Exclude = uniqueNames(place.Exclude)
	return err
}

// checkEmptyNodeList rejects a --nodelist that names no node, which usually comes from an unset
// shell variable. The errors are Slurm's.
func (o *Options) checkEmptyNodeList() error {
	if !o.isExplicit("nodelist") || len(o.Job.Placement.Nodes) > 0 {
		return nil
	}
	isStep := o.in.Program == Srun && o.in.InJob
	switch {
	case isStep && o.set["exclude"] != Unset:
		return nil // Slurm fills the list with the nodes that are not excluded
	case isStep:
		return &Error{Text: "Hostlist is empty!  Can not run job.", Code: 1}
	case o.set["nodes"] != Unset, o.in.Program == Sbatch && o.HasTaskCount:
		return o.submitError(api.CodeNodeConfig.Text())
	}
	return o.submitError(api.CodeNodeCount.Text())
}

// useHostfile makes the nodes from SLURM_HOSTFILE an arbitrary distribution, with one line per
// task. Lines beyond the task count are unused.
func (o *Options) useHostfile() {
	place := &o.Job.Placement
	place.Dist = "arbitrary"
	if o.HasTaskCount {
		place.Nodes = place.Nodes[:min(len(place.Nodes), int(o.Job.Size.Tasks))]
	}
}

// uniqueNames removes duplicates from names in place, keeping the first occurrence.
func uniqueNames(names []string) []string {
	seen := make(map[string]bool, len(names))
	return slices.DeleteFunc(names, func(name string) bool {
		duplicate := seen[name]
		seen[name] = true
		return duplicate
	})
}

// expandNodeList replaces the unexpanded expression that a setter stored in list with the node
// names. An expression that contains a slash is a file name. Slurm's commands check only the brackets
// of --nodelist (include is true) and leave all other errors to the controller.
func (o *Options) expandNodeList(list *[]string, include bool) error {
	if len(*list) == 0 {
		return nil
	}
	expr := strings.Trim((*list)[0], ", ")
	*list = nil
	if expr == "" {
		return nil
	}
	if strings.Contains(expr, "/") {
		names, err := o.readNodeFile(expr)
		if err != nil {
			return &Error{Text: err.Error(), Code: 1}
		}
		*list = names
		return nil
	}
	names, err := hostlist.Expand(expr)
	switch {
	case err != nil && include && strings.ContainsAny(expr, "[]"):
		return &Error{Text: "Invalid node list specified", Fatal: true, Hint: err.Error(), Code: 1}
	case err != nil:
		return &Error{Text: o.submitError(api.CodeNodeName.Text()).(*Error).Text, Hint: err.Error(), Code: 1}
	}
	*list = names
	return nil
}

// ReadNodeFile is the Input.ReadFile of a command, which reads its user's own files.
func ReadNodeFile(name string) ([]byte, error) { return textfile.ReadFile(name, textfile.Limit) }

// readNodeFile reads node names from a file of hostlists separated by white space or commas. A #
// starts a comment, and NAME*N repeats a name.
func (o *Options) readNodeFile(name string) ([]string, error) {
	data, err := o.in.ReadFile(name)
	if err != nil {
		return nil, nodeFileError(name, err)
	}
	var names []string
	for line := range bytes.Lines(data) {
		text, _, _ := strings.Cut(textfile.Plain(string(line)), "#")
		for _, word := range strings.Fields(text) {
			more, err := expandRepeated(word)
			if err != nil {
				return nil, fmt.Errorf("node file %s: %w", name, err)
			}
			names = append(names, more...)
			if len(names) > hostlist.Max {
				return nil, fmt.Errorf("node file %s: more than %d nodes", name, hostlist.Max)
			}
		}
	}
	return names, nil
}

// expandRepeated expands a hostlist in which a name may be followed by *COUNT.
func expandRepeated(list string) ([]string, error) {
	items, err := hostlist.Expand(list)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, item := range items {
		name, times, repeated := strings.Cut(item, "*")
		count, ok := slurm.ParseDigits(times)
		if !repeated {
			count = 1
		} else if !ok || count < 1 || int(count) > hostlist.Max-len(names) {
			return nil, fmt.Errorf("invalid repeat count in %q", item)
		}
		names = append(names, slices.Repeat([]string{name}, int(count))...)
	}
	return names, nil
}

// nodeFileError returns Slurm's error for a node file that cannot be read.
func nodeFileError(name string, err error) error {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return fmt.Errorf("slurm_allocate_resources error opening file %s, %s", name, strerror.Text(errno))
	}
	return fmt.Errorf("node file %s: %w", name, err)
}

// checkArbitrary validates --distribution=arbitrary, which requires a node list.
func (o *Options) checkArbitrary() error {
	o.inheritArbitrary()
	if o.Job.Placement.Dist != "arbitrary" {
		return nil
	}
	hasNodeList := len(o.Job.Placement.Nodes) > 0
	if !hasNodeList && o.in.Program == Srun && !o.HasTaskCount {
		return &Error{Text: "invalid number of tasks (-n 0)", Code: 1}
	}
	if !hasNodeList {
		return &Error{Text: "With Arbitrary distribution you need to specify a nodelist or hostfile with the -w option", Code: 1}
	}
	if o.isExplicit("nodes") {
		return &Error{Text: "--nodes is incompatible with --distribution=arbitrary", Code: 1}
	}
	if !o.HasTaskCount && o.in.Program != Srun {
		o.setTaskCount(uint64(len(o.Job.Placement.Nodes)))
	}
	return nil
}

// inheritArbitrary gives a step the node list of its job's arbitrary distribution. A step with an
// explicit node count does not inherit the distribution.
func (o *Options) inheritArbitrary() {
	place := &o.Job.Placement
	switch {
	case !o.isStep() || place.Dist != "arbitrary" || o.arbitraryNodes == "":
	case o.isExplicit("nodes") && o.set["distribution"] == FromEnvironment:
		place.Dist = ""
	case len(place.Nodes) == 0:
		place.Nodes = strings.Split(o.arbitraryNodes, ",")
		if o.HasTaskCount {
			place.Nodes = place.Nodes[:min(len(place.Nodes), int(o.Job.Size.Tasks))]
		}
		o.Job.Size.MinNodes = 0
		o.Job.Size.MaxNodes = 0
		delete(o.set, "nodes")
	}
}

// checkEmptyNames rejects an empty --account, --qos or --clusters. An empty value usually comes
// from an unset shell variable and must not select the default.
func (o *Options) checkEmptyNames() error {
	switch {
	case o.isExplicit("account") && o.Job.Account == "":
		return o.submitError(api.CodeAccount.Text())
	case o.isExplicit("qos") && o.Job.QOS == "":
		return o.submitError(api.CodeQOS.Text())
	case o.isExplicit("clusters") && o.Job.Cluster == "":
		return &Error{Details: "No cluster '' known by database.", Text: slurm.TextCluster(""), Code: 1}
	}
	return nil
}

// checkPlane checks that a plane distribution has enough tasks to reach all requested nodes. srun
// is exempt because it gives each node one task before filling planes.
func (o *Options) checkPlane() error {
	size, plane := strings.CutPrefix(o.Job.Placement.Dist, "plane=")
	n, ok := slurm.ParseDigits(size)
	hasPlaneSize := plane && ok && n >= 1
	if !hasPlaneSize || o.in.Program == Srun || o.set["nodes"] == Unset {
		return nil
	}
	tasks := uint64(o.Job.Size.Tasks)
	if !o.HasTaskCount {
		tasks = max(tasks, uint64(o.Job.Size.TasksPerNode)*uint64(o.Job.Size.MinNodes))
	}
	if max(1, tasks) <= uint64(n)*uint64(max(1, o.Job.Size.MinNodes)-1) {
		return &Error{Text: "Too few processes for the requested {plane,node} distribution", Code: 1}
	}
	return nil
}

func (o *Options) checkTimes() error {
	t := o.Job.Timing
	if t.Deadline != 0 && t.Begin != 0 && t.Deadline < t.Begin {
		return &Error{Text: "Incompatible begin and deadline time specification", Code: 1}
	}
	return nil
}

// reconcileNodeCount derives missing node and task counts and limits the node count to the task
// count.
func (o *Options) reconcileNodeCount() error {
	s := &o.Job.Size
	hasNodeCount := o.set["nodes"] != Unset
	if hasNodeCount && s.MinNodes == 0 && s.MaxNodes == 0 {
		return o.submitError(api.CodeNodeCount.Text())
	}
	if distinct := countDistinct(o.Job.Placement.Nodes); distinct > 0 && !hasNodeCount {
		s.MinNodes = uint32(distinct)
		hasNodeCount = true
	}
	o.countTasksByLayout(hasNodeCount)
	if !hasNodeCount || !o.HasTaskCount {
		return nil
	}
	if s.Tasks < s.MaxNodes && len(s.NodeCounts) == 0 {
		s.MaxNodes = s.Tasks
	}
	if s.Tasks < s.MinNodes {
		o.Warnings = append(o.Warnings, fmt.Sprintf("warning: can't run %d processes on %d nodes, setting nnodes to %d", s.Tasks, s.MinNodes, s.Tasks))
		s.MinNodes = s.Tasks
		s.MaxNodes = s.Tasks
		s.NodeCounts = nil
	}
	return nil
}

// countTasksByLayout derives a missing task count from the requested sockets, cores and threads,
// with one task on each. It applies if -B was given or the node count is fixed, and the GPUs imply no count.
// As in Slurm, srun needs all three numbers, so that --hint alone derives nothing.
func (o *Options) countTasksByLayout(hasNodeCount bool) {
	s := &o.Job.Size
	isFixedSize := hasNodeCount && (s.MaxNodes == 0 || s.MaxNodes == s.MinNodes)
	if !isFixedSize && o.set["extra-node-info"] == Unset {
		return
	}
	if o.HasTaskCount || s.TasksPerNode != 0 || s.SocketsPerNode+s.CoresPerSocket+s.ThreadsPerCore == 0 || o.gpusCountTasks() {
		return
	}
	if o.in.Program == Srun && min(s.SocketsPerNode, s.CoresPerSocket, s.ThreadsPerCore) == 0 {
		return
	}
	perNode := uint64(max(s.SocketsPerNode, 1)) * uint64(max(s.CoresPerSocket, 1)) * uint64(max(s.ThreadsPerCore, 1))
	o.setTaskCount(uint64(max(s.MinNodes, 1)) * perNode)
	o.notef("Number of tasks implicitly set to %d.", s.Tasks)
}

// applyHint converts --hint into core and thread counts.
func (o *Options) applyHint() error {
	o.resolveHintConflict()
	s := &o.Job.Size
	for hint := range strings.SplitSeq(o.Job.Placement.Hint, ",") {
		switch hint {
		case "compute_bound":
			s.CoresPerSocket = 0
			s.ThreadsPerCore = 1
		case "memory_bound":
			s.CoresPerSocket = 1
			s.ThreadsPerCore = 1
		case "multithread":
			s.ThreadsPerCore = 0
		case "nomultithread":
			s.ThreadsPerCore = 1
		}
	}
	return nil
}

// resolveHintConflict drops either --hint or the options that conflict with it (srun(1), --hint).
// The hint wins only if it is explicit and they all come from the environment.
func (o *Options) resolveHintConflict() {
	rivals := []string{"ntasks-per-core", "cores-per-socket", "threads-per-core", "sockets-per-node", "extra-node-info"}
	bind := o.Step.CPUBind
	if bind != nil && bind.Kind != "" {
		rivals = append(rivals, "cpu-bind")
	}
	isSet := func(name string) bool { return o.set[name] != Unset }
	if o.Job.Placement.Hint == "" || !slices.ContainsFunc(rivals, isSet) {
		return
	}
	if !o.isExplicit("hint") || slices.ContainsFunc(rivals, o.isExplicit) {
		o.notef("Following options are mutually exclusive with --hint: --ntasks-per-core, --cores-per-socket, --threads-per-core, " +
			"--sockets-per-node, -B and --cpu-bind (other than --cpu-bind=verbose). Ignoring --hint.")
		o.Job.Placement.Hint = ""
		o.unset("hint")
		return
	}
	s := &o.Job.Size
	s.TasksPerCore = 0
	s.SocketsPerNode = 0
	s.CoresPerSocket = 0
	s.ThreadsPerCore = 0
	if bind != nil {
		o.Step.CPUBind = &slurm.CPUBind{Verbose: bind.Verbose}
	}
	o.unset(rivals...)
}

func (o *Options) checkThreads() error {
	s := o.Job.Size
	if s.ThreadsPerCore != 0 && s.TasksPerCore > s.ThreadsPerCore {
		return &Error{Text: fmt.Sprintf("--ntasks-per-core (%d) can not be bigger than --threads-per-core (%d)", s.TasksPerCore, s.ThreadsPerCore), Code: 1}
	}
	return nil
}

func countDistinct(names []string) int {
	seen := make(map[string]bool, len(names))
	for _, n := range names {
		seen[n] = true
	}
	return len(seen)
}

// RequeueChoice returns the effect of --requeue and --no-requeue, or job.Default if neither was
// given.
func (o *Options) RequeueChoice() job.TriState {
	switch {
	case o.set["requeue"] == Unset && o.set["no-requeue"] == Unset:
		return job.Default
	case o.Job.Requeue:
		return job.Yes
	}
	return job.No
}
