package pilot

import (
	"slices"
	"strings"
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
	runsOnce                      // it may not be requeued
	inPlace                       // the job recovers without leaving its nodes
	checkpoints                   // the job is warned before it must leave
	evictable                     // other jobs may displace it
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
)

// entry is one value of one dimension of a job.
type entry struct {
	name    string // unique among all tables
	has     trait
	refuses trait
	options string // of sbatch or srun, as shell words; $dir is the shared directory
	script  string // replaces hooks of program.sh

	// Forms.
	submit func(*job) string // returns the commands that submit the job
	launch string            // precedes the program in the job's script
	tasks  int               // of an array

	// Forms and resources.
	nodes int // if more than one

	// Standings.
	account string // the parent of the job's own account

	// Programs.
	state func(c combination) string // in which the job must end; nil means COMPLETED
	cause string                     // a regular expression for the explanation of another state
}

var forms = []*entry{
	{name: "batch", submit: sbatch, launch: "exec"},
	{name: "steps", submit: sbatch, launch: "srun --export=ALL true && srun -K --export=ALL", has: hasSteps},
	{name: "array", submit: sbatch, launch: "srun -K --export=ALL", has: hasSteps, tasks: 2},
	{name: "interactive", submit: srun, has: final, refuses: needsScript | needsSbatch | requeues},
	{name: "dependency", submit: sbatch, launch: "srun -K --export=ALL", has: hasSteps | dependent},
	{name: "cron", submit: scrontab, launch: "srun -K --export=ALL", has: hasSteps | requeues | startsLate, refuses: needsSbatch | limited},
	{name: "heterogeneous", submit: sbatchComponents, launch: "srun -K --export=ALL --het-group=0,1", has: hasSteps | components, refuses: needsOneJob},
	{name: "elastic", submit: sbatch, launch: "srun -K --export=ALL", options: "--elastic --nodes=1-2 " + checkpointOption, nodes: 2,
		has: hasSteps | elastic | inPlace | checkpointTraits},
}

var resources = []*entry{
	{name: "gpus", options: "--gres=gpu:1", has: usesGPUs},
	{name: "typed-gpus", options: "--gres=gpu:a100:1", has: usesGPUs, refuses: spares}, // one such node is unreserved
	{name: "shards", options: "--gres=shard:1", has: usesGPUs},
	{name: "cpus", options: "--cpus-per-task=2"},
	{name: "all-memory", options: "--gres=gpu:1 --mem=0", has: usesGPUs | wholeNode | allMemory},
	{name: "exclusive", options: "--gres=gpu:4 --exclusive", has: usesGPUs | wholeNode},
	{name: "nodes", options: "--gres=gpu:1 --nodes=2", has: usesGPUs, refuses: elastic, nodes: 2},
	{name: "reservation", options: "--gres=gpu:1 --reservation=course", has: usesGPUs, refuses: spares | components}, // it has one node
}

var standings = []*entry{
	{name: "guaranteed", account: "owners"},
	{name: "borrowing", account: "guests", has: evictable | borrows},
	{name: "preemptible", account: "guests", options: "--partition=low", has: evictable},
	{name: "at-limit", account: "owners", has: limited},
	{name: "no-requeue", account: "owners", options: "--no-requeue", has: final | runsOnce | needsScript, refuses: requeues},
}

const (
	checkpointOption = "--checkpoint-signal=USR1@10"
	checkpointTraits = checkpoints | requeues | needsSbatch | needsOneJob
	hangOption       = "--hang-timeout=20s"
	hangTraits       = needsScript | needsOneJob
	restartOption    = "--restart-on-failure"
	restartTraits    = inPlace | needsScript | needsOneJob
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

var options = []*entry{
	{name: "plain"},
	{name: "requeue", options: "--on-node-fail=requeue", has: requeues | needsSbatch, refuses: inPlace},
	{name: "restart-job", options: "--on-node-fail=restart-job", has: inPlace | needsScript | needsOneJob},
	{name: "restart-step", options: "--on-node-fail=restart-step", has: inPlace | needsOneJob, refuses: elastic},
	{name: "continue", options: "--on-node-fail=continue", has: inPlace | needsOneJob, refuses: elastic},
	{name: "fail", options: "--on-node-fail=fail", has: final, refuses: checkpoints | inPlace},
	{name: "spares", options: "--spare-nodes=1", has: inPlace | spares | needsOneJob},
	{name: "restart-on-failure", options: restartOption, has: restartTraits},
	{name: "checkpoint", options: checkpointOption, has: checkpointTraits},
	{name: "hang-timeout", options: hangOption, has: hangTraits},
	{name: "container", options: containerOptions, script: containerScript + `verify() { in_container; }`},
	{name: "staging", options: stagingOptions, has: needsSbatch, script: stagingScript + `verify() { has_data; }`},
	{name: "container-staging", options: containerOptions + " " + stagingOptions, has: needsSbatch,
		script: containerScript + stagingScript + `verify() { in_container && has_data; }`},
	{name: "export-none", options: "--export=NONE", has: needsScript,
		script: `verify() { [ -z "$SUBMITTER" ] && { [ ! -e /etc/profile.d/lmod.sh ] || [ -n "$MODULEPATH" ]; }; }`},
}

var programs = []*entry{
	{name: "succeeds"},
	{name: "bug", cause: `^Job \S+ failed for an unknown reason: .* exited with code 3\.`,
		state:  func(combination) string { return "FAILED" },
		script: `finish() { note finished; exit 3; }`},
	{name: "exceeds-gpu-memory", cause: `^Job \S+ failed[:,] .* ran out of GPU memory`,
		state:  func(combination) string { return "FAILED" },
		script: `finish() { note finished; echo 'torch.OutOfMemoryError: CUDA out of memory.' >&2; exit 1; }`},
	{name: "exceeds-memory", options: "--mem=100M", refuses: allMemory, cause: `^Job \S+ .* exceeded (the|its) memory limit`,
		state: func(c combination) string { return either(c.has(hasSteps), "FAILED", "OUT_OF_MEMORY") }, // a script outlives its step
		script: `# The proof ends here, so the allocation must be fast. Bash needs seconds of CPU time to fill the limit.
finish() { trap '' USR1; note finished; exec dd if=/dev/zero of=/dev/null bs=400M count=1 iflag=fullblock status=none; }`},
	{name: "exceeds-time", options: "--time=1", has: endsLate, cause: `^Job \S+ reached its time limit of 1 minute\.`,
		state: func(c combination) string { return either(c.has(checkpoints), "COMPLETED", "TIMEOUT") },
		script: `work() { echo working; [ -z "$late" ] && ((SLURM_JOB_END_TIME - EPOCHSECONDS < 15)) && late=1 && note finished; }
on_warning() { note warned; [ -n "$late" ] && : >"$mark.saved"; exit 75; }
[ -e "$mark.saved" ] || finish() { :; }`},
	{name: "hangs", options: hangOption, has: hangTraits | endsLate, cause: `^Job \S+ hung: `,
		state: func(c combination) string { return either(c.has(final) && !c.has(inPlace), "FAILED", "COMPLETED") },
		script: `# If the job may recover, it hangs only once. Otherwise a preemption must not cure it.
[ $state = COMPLETED -a -e "$mark.hung" ] || finish() { note finished; : >"$mark.hung"; while sleep 0.5; do note beat; done; }`},
	{name: "crashes-once", options: restartOption, has: restartTraits,
		script: `[ -e "$mark.crashed" ] || finish() { note finished; : >"$mark.crashed"; exit 1; }`},
	{name: "crashes-with-device",
		script: `work() {
	echo working
	[ "$dir/broken/$SLURMD_NODENAME.once" -nt "$mark.started" ] && note crashed && exit 1
	for device in link ${gpus//,/ }; do
		grep -qsx -e $device "$dir/broken/$SLURMD_NODENAME" && note crashed && exit 1
	done
}`},
	{name: "ignores-warning", options: checkpointOption, has: checkpointTraits,
		script: `on_warning() { :; }; trap '' TERM`},
	{name: "dies-from-warning", options: checkpointOption, has: checkpointTraits,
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

func (c combination) isValid() bool {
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

func either(condition bool, yes, no string) string {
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
