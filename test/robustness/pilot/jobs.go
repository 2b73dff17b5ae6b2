package pilot

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/test/robustness/pilot/check"
)

// trait is a set of properties of a job. Two entries cannot be combined if one has a trait that the
// other refuses.
type trait uint

const (
	needsScript trait = 1 << iota // only a batch job can have it
	needsSbatch                   // scrontab cannot submit it either
	needsOneJob                   // a heterogeneous job cannot have it
	requeues                      // it contradicts --no-requeue
	final                         // an interruption may end the job
	interactive                   // it has no script to requeue
	runsOnce                      // it may not be requeued
	inPlace                       // the job recovers without leaving its nodes
	checkpoints                   // the job is warned before it must leave
	borrows                       // it holds GPUs that an owner can reclaim
	usesGPUs                      // whole ones or shards
	wholeNode                     // no other job fits on its nodes
	allMemory                     // it cannot exceed its memory
	spares                        // it holds a node more than it uses
	components                    // it has two, on different nodes
	hasSteps                      // its script starts the program with srun
	limited                       // it waits for a limit of its account
	dependent                     // it waits for another job
	startsLate                    // up to a minute after its submission
	endsLate                      // long after the driver lets it end
	elastic                       // it shrinks and grows, by restarting its script
	retries                       // it is restarted when its program fails
)

// entry is one value of one dimension of a job.
type entry struct {
	name    string // unique among all tables
	has     trait
	refuses trait
	options string // of sbatch or srun, as shell words; $dir is the shared directory
	script  string // replaces hooks of program.sh
	// expect tells the checker what the options and the script call for, beyond the traits.
	expect func(*check.Job)

	// Forms.
	submit func(*job) string // returns the commands that submit the job
	launch string            // precedes the program in the job's script
	tasks  int               // of an array

	// Forms and resources.
	nodes int // if more than one

	// Resources.
	perNode check.Resources // what the options request; by default one CPU, and memoryPerCPU

	// Standings.
	account  string // the parent of the job's own account
	standing check.Standing

	// Programs.
	state func(c combination) string // in which the job must end; nil means COMPLETED
	cause string                     // a regular expression for the explanation of another state
	// stepOptions go to the srun that starts the program, if the job's script has one.
	stepOptions string
}

var forms = []*entry{
	{name: "batch", submit: sbatch, launch: "exec", expect: func(j *check.Job) { j.ScriptOnly = true }},
	{name: "steps", submit: sbatch, launch: "srun --export=ALL true && srun -K --export=ALL", has: hasSteps},
	{name: "array", submit: sbatch, launch: "srun -K --export=ALL", has: hasSteps, tasks: 2},
	{name: "interactive", submit: srun, has: final | interactive, refuses: needsScript | needsSbatch | requeues},
	{name: "dependency", submit: sbatch, launch: "srun -K --export=ALL", has: hasSteps | dependent},
	{name: "cron", submit: scrontab, launch: "srun -K --export=ALL", has: hasSteps | requeues | startsLate, refuses: needsSbatch | limited},
	{name: "heterogeneous", submit: sbatchComponents, launch: "srun -K --export=ALL --het-group=0,1", has: hasSteps | components, refuses: needsOneJob,
		script: "component=$((SLURM_PROCID >= nodes))"},
	{name: "elastic", submit: sbatch, launch: "srun -K --export=ALL", options: "--elastic --nodes=1-2 " + checkpointOption, nodes: 2,
		has: hasSteps | elastic | inPlace | checkpointTraits, expect: func(j *check.Job) { j.Components[0].MaxNodes = 2 }},
}

var oneGPU = check.Resources{GPUs: 1}

var resources = []*entry{
	{name: "gpus", options: "--gres=gpu:1", perNode: oneGPU, has: usesGPUs},
	{name: "typed-gpus", options: "--gres=gpu:a100:1", perNode: oneGPU, has: usesGPUs, refuses: spares, // one such node is unreserved
		expect: func(j *check.Job) { j.Components[0].GPUType = "a100" }},
	{name: "shards", options: "--gres=shard:1", perNode: check.Resources{Shards: 1}, has: usesGPUs},
	{name: "cpus", options: "--cpus-per-task=2", perNode: check.Resources{CPUs: 2}},
	{name: "all-memory", options: "--gres=gpu:1 --mem=0", perNode: check.Resources{GPUs: 1, MemoryMB: memoryPerNode}, has: usesGPUs | wholeNode | allMemory},
	{name: "exclusive", options: "--gres=gpu:4 --exclusive", perNode: check.Resources{GPUs: 4, CPUs: cpusPerNode}, has: usesGPUs | wholeNode},
	{name: "nodes", options: "--gres=gpu:1 --nodes=2", perNode: oneGPU, has: usesGPUs, refuses: elastic, nodes: 2},
	{name: "reservation", options: "--gres=gpu:1 --reservation=course", perNode: oneGPU, has: usesGPUs, refuses: spares | components, // it has one node
		expect: func(j *check.Job) { j.Components[0].On = []string{reservedNode} }},
}

var standings = []*entry{
	{name: "guaranteed", account: "owners"},
	{name: "borrowing", account: "guests", standing: check.Borrowing, has: borrows},
	{name: "preemptible", account: "guests", options: "--partition=low", standing: check.Preemptible},
	{name: "at-limit", account: "owners", has: limited},
	{name: "no-requeue", account: "owners", options: "--no-requeue", has: final | runsOnce | needsScript, refuses: requeues},
}

var (
	checkpointOption = fmt.Sprint("--checkpoint-signal=USR1@", check.WarningTime.Seconds())
	hangOption       = fmt.Sprint("--hang-timeout=", check.HangTimeout)
)

const (
	checkpointTraits = checkpoints | requeues | needsSbatch | needsOneJob
	hangTraits       = needsScript | needsOneJob
	restartOption    = "--restart-on-failure"
	restartTraits    = retries | inPlace | needsScript | needsOneJob
)

const (
	containerOptions = "--container-image=$dir/image --container-mounts=$dir"
	containerScript  = `groups=- # a user namespace hides them
in_container() { [ -e /etc/test-image ]; }
`
	// See driver.lostResults.
	stagingOptions = "--stage-in=$dir/dataset --stage-out=result:$dir/marks/%j.result"
	stagingScript  = `has_data() { cat "$MUSTER_SCRATCH/dataset" >"$MUSTER_SCRATCH/result" && : >"$dir/marks/$SLURM_JOB_ID.staged"; }
`
)

func hideGroups(j *check.Job) { j.HidesGroups = true }

func restartStep(j *check.Job) { j.RestartsStep = true }

var options = []*entry{
	{name: "plain"},
	{name: "requeue", options: "--on-node-fail=requeue", has: requeues | needsSbatch, refuses: inPlace},
	{name: "restart-job", options: "--on-node-fail=restart-job", has: inPlace | needsScript | needsOneJob},
	{name: "restart-step", options: "--on-node-fail=restart-step", has: inPlace | needsOneJob, refuses: elastic, expect: restartStep},
	{name: "continue", options: "--on-node-fail=continue", has: inPlace | needsOneJob, refuses: elastic},
	{name: "fail", options: "--on-node-fail=fail", has: final, refuses: checkpoints | inPlace, expect: func(j *check.Job) { j.FailsWithNode = true }},
	{name: "spares", options: "--spare-nodes=1", has: inPlace | spares | needsOneJob, expect: func(j *check.Job) {
		j.Components[0].Spares = 1
		j.RestartsStep = slices.Contains(j.Entries, "interactive") // it has no script to restart
	}},
	{name: "restart-on-failure", options: restartOption, has: restartTraits},
	{name: "checkpoint", options: checkpointOption, has: checkpointTraits},
	{name: "hang-timeout", options: hangOption, has: hangTraits},
	{name: "container", options: containerOptions, expect: hideGroups, script: containerScript + `verify() { in_container; }`},
	{name: "staging", options: stagingOptions, has: needsSbatch, script: stagingScript + `verify() { has_data; }`},
	{name: "container-staging", options: containerOptions + " " + stagingOptions, has: needsSbatch, expect: hideGroups,
		script: containerScript + stagingScript + `verify() { in_container && has_data; }`},
	{name: "export-none", options: "--export=NONE", has: needsScript,
		script: `verify() { [ -z "$SUBMITTER" ] && { [ ! -e /etc/profile.d/lmod.sh ] || [ -n "$MODULEPATH" ]; }; }`},
}

var programs = []*entry{
	{name: "succeeds"},
	{name: "bug", cause: `^Job \S+ failed: .* exited with code 3\.`,
		state:  func(combination) string { return "FAILED" },
		script: `finish() { note finished; exit 3; }`},
	{name: "exceeds-gpu-memory", cause: `^Job \S+ failed[:,] (?s:.*) ran out of GPU memory`,
		state:  func(combination) string { return "FAILED" },
		script: `finish() { note finished; echo 'torch.OutOfMemoryError: CUDA out of memory.' >&2; exit 1; }`},
	{name: "exceeds-memory", options: "--mem=200M", refuses: allMemory, cause: `^Job \S+ .* exceeded (the|its) memory limit`,
		stepOptions: "--mem=100M", // at the job's limit, the kernel sometimes kills the script's srun too
		expect: func(j *check.Job) {
			j.ExceedsMemory = true
			for i := range j.Components {
				j.Components[i].PerNode.MemoryMB = 200
			}
		},
		state: func(c combination) string { return either(c.has(hasSteps), "FAILED", "OUT_OF_MEMORY") }, // a script outlives its step
		script: `# The proof ends here, so the allocation must be fast. Bash needs seconds of CPU time to fill the limit.
finish() { trap '' USR1; note finished; exec dd if=/dev/zero of=/dev/null bs=400M count=1 iflag=fullblock status=none; }`},
	{name: "exceeds-time", options: "--time=1", has: endsLate, cause: `^Job \S+ reached its time limit of 1 minute\.`,
		state:  func(c combination) string { return either(c.has(checkpoints), "COMPLETED", "TIMEOUT") },
		expect: func(j *check.Job) { j.TimeLimit = time.Minute },
		script: `on_warning() { note warned; ((SLURM_JOB_END_TIME - EPOCHSECONDS < 15)) && : >"$mark.saved"; exit 75; }
[ -e "$mark.saved" ] || finish() { :; }`},
	{name: "hangs", options: hangOption, has: hangTraits | endsLate, cause: `^Job \S+ hung: `,
		expect: func(j *check.Job) { j.Mishap = check.Hung },
		state:  func(c combination) string { return either(c.has(final) && !c.has(inPlace), "FAILED", "COMPLETED") },
		script: `# If the job may recover, it hangs only once. Otherwise a preemption must not cure it.
[ $state = COMPLETED -a -e "$mark.hung" ] || finish() { : >"$mark.hung"; note hung; while sleep 0.5; do note beat; done; }`},
	{name: "crashes-once", options: restartOption, has: restartTraits, expect: func(j *check.Job) { j.Mishap = check.Aborted },
		script: `[ -e "$mark.crashed" ] || finish() { : >"$mark.crashed"; note aborted; exit 1; }`},
	{name: "crashes-with-device",
		script: `work() {
	echo working
	[ "$dir/broken/$SLURMD_NODENAME.once" -nt "$mark.started" ] && note crashed && exit 1
	for device in link ${gpus//,/ }; do
		grep -qsx -e $device "$dir/broken/$SLURMD_NODENAME" && note crashed && exit 1
	done
}`},
	{name: "ignores-warning", options: checkpointOption, has: checkpointTraits, expect: func(j *check.Job) { j.OnWarning = check.Ignores },
		script: `on_warning() { :; }; trap '' TERM`},
	{name: "dies-from-warning", options: checkpointOption, has: checkpointTraits, expect: func(j *check.Job) { j.OnWarning = check.Dies },
		script: `unset MUSTER_CHECKPOINT_FILE; on_warning() { note warned; trap - USR1; kill -USR1 $$; }`},
}

// The dimensions of a job, as indexes of a combination.
const (
	form = iota
	resource
	standing
	option
	program
	dimensions
)

var tables = [dimensions][]*entry{forms, resources, standings, options, programs}

// combination is one entry of each table.
type combination [dimensions]*entry

// ordinary returns the first entry of each table, except for the entries with the given names.
func ordinary(names ...string) combination {
	var c combination
	for i, table := range tables {
		c[i] = table[max(0, slices.IndexFunc(table, func(e *entry) bool { return slices.Contains(names, e.name) }))]
	}
	return c
}

func (c combination) traits() trait {
	var all trait
	for _, e := range c {
		all |= e.has
	}
	return all
}

func (c combination) has(t trait) bool { return c.traits()&t == t }

func (c combination) mayNotBorrow() bool {
	return c[standing].account == "guests" && c.has(interactive)
}

func (c combination) isValid() bool {
	if c.mayNotBorrow() && c.has(wholeNode|spares) { // only one node's GPUs are not guaranteed
		return false
	}
	return !slices.ContainsFunc(c[:], func(e *entry) bool { return e.refuses&c.traits() != 0 })
}

func (c combination) names() []string {
	var names []string
	for _, e := range c {
		names = append(names, e.name)
	}
	return names
}

func (c combination) String() string { return strings.Join(c.names(), ",") }

// state returns the state in which a job must end.
func (c combination) state() string {
	if c[program].state == nil {
		return "COMPLETED"
	}
	return c[program].state(c)
}

// plan returns what the checker must know about a job with these entries.
func (c combination) plan() check.Job {
	j := check.Job{
		Entries: c.names(), Team: c[standing].account, Standing: c[standing].standing, Tasks: max(c[form].tasks, 1),
		Components: []check.Component{component(max(c[resource].nodes, 1), c[resource].perNode)},
		Recovers:   !c.has(final), RunsOnce: c.has(runsOnce) && !c.has(inPlace), InPlace: c.has(inPlace), Checkpoints: c.has(checkpoints),
		State: c.state(), MayNotBorrow: c.mayNotBorrow(),
	}
	if c.has(components) {
		j.Components = append(j.Components, component(1, check.Resources{MemoryMB: c[resource].perNode.MemoryMB})) // it inherits --mem
	}
	if c.has(retries) {
		j.Retries = 3 // the fourth failure in a row is a crash loop
	}
	if j.State != "COMPLETED" && !c.has(startsLate) { // muster why would describe the next run of a cron job
		j.EndCause = c[program].cause
	}
	for _, e := range c {
		if e.expect != nil {
			e.expect(&j)
		}
	}
	return j
}

// component returns a request with the cluster's defaults filled in.
func component(nodes int, perNode check.Resources) check.Component {
	perNode.CPUs = max(perNode.CPUs, 1)
	perNode.MemoryMB = cmp.Or(perNode.MemoryMB, perNode.CPUs*memoryPerCPU)
	return check.Component{Nodes: nodes, PerNode: perNode}
}

func either[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// size estimates how much of the cluster a job takes, in GPUs and rounds.
func (c combination) size() int {
	size := max(c[form].nodes, c[resource].nodes, 1)
	if c.has(spares) {
		size++
	}
	if c.has(wholeNode) {
		size *= gpusPerNode
	}
	if c.has(startsLate) || c.has(endsLate) {
		size *= 2
	}
	return size * max(c[form].tasks, 1)
}
