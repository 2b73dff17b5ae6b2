package jobdiff

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// acceptedDifferences lists what is graded as harmful, although Muster's answer is at least as good as Slurm's.
// A predicate checks Muster's answer as well as the case, so that it does not hide a fault in the same case.
var acceptedDifferences = []struct {
	reason  string
	matches func(c comparison, d difference) bool
}{
	{
		"srun -c1 runs the program once on each node. Slurm runs it on both threads of the core that it allocates.",
		func(c comparison, d difference) bool {
			slurm, muster := c.slurm[d.part], c.muster[d.part]
			return c.isSrun() && c.line.kind() == "smt" && c.option("cpus-per-task") == "1" && !c.has("ntasks", "ntasks-per-node", "ntasks-per-gpu") &&
				muster.Tasks == c.muster[jobPart].Nodes && slurm.Tasks == 2*muster.Tasks && d.is("tasks", "status", "SLURM_NTASKS")
		},
	},
	{
		"A job gets --cpus-per-gpu for each GPU. On several nodes, Slurm allocates more than that.",
		func(c comparison, d difference) bool {
			slurm, muster := c.slurm[jobPart], c.muster[jobPart]
			if !c.has("cpus-per-gpu") || !c.getsOnlyRequestedCPUs() || muster.Nodes < 2 || muster.GPUs != slurm.GPUs ||
				muster.CPUs < muster.GPUs*number(c.option("cpus-per-gpu")) || muster.CPUs >= slurm.CPUs {
				return false
			}
			return c.followsFromJobCPUs(d) || d.part == scriptPart && d.is("SLURM_TASKS_PER_NODE") && !c.has("ntasks", "ntasks-per-node")
		},
	},
	{
		"Tasks are divided evenly among nodes. Slurm's uneven division leaves a thread unused on some nodes.",
		func(c comparison, d difference) bool {
			const division = "SLURM_TASKS_PER_NODE"
			slurm, muster := c.slurm[jobPart], c.muster[jobPart]
			return c.line.kind() == "smt" && c.has("ntasks") && c.has("cpus-per-task") && c.getsOnlyRequestedCPUs() &&
				c.slurm[scriptPart].Env[division] != c.muster[scriptPart].Env[division] &&
				muster.CPUs >= number(c.option("ntasks"))*number(c.option("cpus-per-task")) &&
				slurm.CPUs-muster.CPUs <= slurm.Nodes && c.followsFromJobCPUs(d)
		},
	},
	{
		"With a range of nodes and --gpus, a job gets as many nodes as it can, with a task on each. Slurm gives it fewer.",
		func(c comparison, d difference) bool {
			slurm, muster := c.slurm[d.part], c.muster[d.part]
			slurmJob, musterJob := c.slurm[jobPart], c.muster[jobPart]
			if !strings.Contains(c.option("nodes"), "-") || !c.has("gpus") || musterJob.GPUs != slurmJob.GPUs || musterJob.Nodes <= slurmJob.Nodes {
				return false
			}
			if d.part == scriptPart {
				return muster.GPUs >= musterJob.GPUs/musterJob.Nodes && d.is("gpus", "gpus per task", "SLURM_NTASKS")
			}
			return muster.GPUs == slurm.GPUs && slurm.Tasks == slurmJob.Nodes && muster.Tasks == musterJob.Nodes &&
				d.is("tasks", "status", "gpus per task", "SLURM_NTASKS")
		},
	},
	{
		"--cpus-per-gpu counts threads, also with --ntasks-per-core=1. Slurm then allocates a core for each, and uses half of them.",
		func(c comparison, d difference) bool {
			job := c.muster[jobPart]
			return c.has("cpus-per-gpu") && c.option("ntasks-per-core") == "1" && job.CPUs >= job.GPUs*number(c.option("cpus-per-gpu")) &&
				job.CPUs < c.slurm[jobPart].CPUs && c.muster[stepPart(1)].CPUs == c.slurm[stepPart(1)].CPUs && c.followsFromJobCPUs(d)
		},
	},
	{
		"A step with more tasks than --cpus-per-gpu provides for gets a CPU for each. With --ntasks-per-gpu, Slurm gives it more.",
		func(c comparison, d difference) bool {
			step := c.muster[d.part]
			return c.has("cpus-per-gpu") && c.has("ntasks-per-gpu") && d.part != jobPart && d.part != scriptPart && d.is("cpus") &&
				step.Tasks == c.slurm[d.part].Tasks && step.Tasks > step.GPUs*number(c.option("cpus-per-gpu")) && step.CPUs >= step.Tasks
		},
	},
	{
		"A job that takes whole nodes, or all their memory, may get any that are large enough. Slurm prefers the first.",
		func(c comparison, d difference) bool {
			job, part := c.muster[jobPart], c.muster[d.part]
			takes := func(amount func(node) int, total int) bool {
				return job.Nodes == c.slurm[jobPart].Nodes && isSumOf(c.site.nodes, job.Nodes, amount, total)
			}
			isWhole := c.has("exclusive") && job.CPUs < c.slurm[jobPart].CPUs && takes(func(n node) int { return n.cpus }, job.CPUs)
			switch d.what {
			case "cpus":
				return isWhole && part.CPUs == job.CPUs
			case "gpus", "gpus per task":
				return isWhole && part.GPUs == job.GPUs && takes(func(n node) int { return n.gpus }, job.GPUs)
			case "memory":
				return part.Memory == job.Memory && (isWhole || c.option("mem") == "0" && takes(func(n node) int { return n.memory }, job.Memory))
			}
			return false
		},
	},
	{
		"The tasks of srun get the CPUs that MaxMemPerCPU adds to its job. Slurm leaves them idle.",
		func(c comparison, d difference) bool {
			step := c.muster[d.part]
			return c.site.partition == maxMemPerCPU && c.isSrun() && d.is("SLURM_CPUS_PER_TASK") && c.slurm[d.part].CPUs < step.CPUs &&
				step.CPUs == c.slurm[jobPart].CPUs && step.Tasks*sumCounts(d.muster) == step.CPUs
		},
	},
	{
		"MaxMemPerCPU also applies to --mem-per-gpu, so each task gets the CPUs that its part of the memory needs. Slurm ignores the limit.",
		func(c comparison, d difference) bool {
			job, tasks := c.muster[jobPart], sumCounts(c.muster[scriptPart].Env["SLURM_TASKS_PER_NODE"])
			return c.site.partition == maxMemPerCPU && c.has("mem-per-gpu") && d.is("SLURM_CPUS_PER_TASK") && job.Memory == c.slurm[jobPart].Memory &&
				tasks > 0 && sumCounts(d.muster) == (job.Memory+tasks*memoryLimit-1)/(tasks*memoryLimit)
		},
	},
	{
		"Without --cpus-per-task, MaxMemPerCPU adds only the CPUs that the memory needs. Slurm rounds up for each task.",
		func(c comparison, d difference) bool {
			job := c.muster[jobPart]
			usable := sumCounts(c.muster[stepPart(1)].Env["SLURM_JOB_CPUS_PER_NODE"])
			return c.site.partition == maxMemPerCPU && c.has("mem") && !c.has("cpus-per-task", "cpus-per-gpu", "exclusive") && d.is("cpus") &&
				job.Memory == c.slurm[jobPart].Memory && usable == (job.Memory+memoryLimit-1)/memoryLimit &&
				usable <= job.CPUs && c.muster[d.part].CPUs == job.CPUs
		},
	},
}

// A comparison is a case with both answers.
type comparison struct {
	site          site
	line          jobCase
	slurm, muster answer
}

// acceptance returns the reason for which a harmful difference is accepted, or "".
func (c comparison) acceptance(d difference) string {
	for _, accepted := range acceptedDifferences {
		if d.grade == harmful && accepted.matches(c, d) {
			return accepted.reason
		}
	}
	return ""
}

func (d difference) is(what ...string) bool { return slices.Contains(what, d.what) }

func (c comparison) isSrun() bool { return strings.HasPrefix(c.line.commands()[0], "srun") }

// options returns the job's options by name. A flag has the value "".
func (c comparison) options() map[string]string {
	options := map[string]string{}
	for _, word := range strings.Fields(c.line.commands()[0])[1:] {
		name, value, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
		options[name] = value
	}
	return options
}

func (c comparison) option(name string) string { return c.options()[name] }

// has reports whether the job has any of the options.
func (c comparison) has(names ...string) bool {
	options := c.options()
	return slices.ContainsFunc(names, func(name string) bool { _, ok := options[name]; return ok })
}

// getsOnlyRequestedCPUs reports whether neither an option nor the partition entitles the job to further CPUs.
func (c comparison) getsOnlyRequestedCPUs() bool {
	return c.site.partition == "" && !c.has("exclusive", "hint", "threads-per-core", "ntasks-per-core")
}

// followsFromJobCPUs reports whether d is in the job's CPUs, or in memory that is proportional to them.
func (c comparison) followsFromJobCPUs(d difference) bool {
	slurm, muster := c.slurm[jobPart], c.muster[jobPart]
	return d.part == jobPart && (d.is("cpus") || d.is("memory") && slurm.Memory*muster.CPUs == muster.Memory*slurm.CPUs)
}

// isSumOf reports whether the amounts of count of the nodes add up to total.
func isSumOf(nodes []node, count int, amount func(node) int, total int) bool {
	if count == 0 || len(nodes) == 0 {
		return count == 0 && total == 0
	}
	return isSumOf(nodes[1:], count-1, amount, total-amount(nodes[0])) || isSumOf(nodes[1:], count, amount, total)
}

// TestAcceptedDifferences_HideNoFault damages each of Slurm's answers, and presents the result as Muster's.
func TestAcceptedDifferences_HideNoFault(t *testing.T) {
	faults := map[string]func(*result){
		"is refused":          func(r *result) { r.Outcome = refused },
		"has one CPU":         func(r *result) { r.CPUs = min(r.CPUs, 1) },
		"has half its memory": func(r *result) { r.Memory /= 2 },
		"loses a GPU":         func(r *result) { r.GPUs = max(r.GPUs-1, 0) },
		"has another task":    func(r *result) { r.Tasks++ },
		"has another status":  func(r *result) { r.Status++ },
	}
	for _, s := range sites {
		for line, slurm := range readRecording(t, s.recordingPath()) {
			for _, part := range []string{jobPart, stepPart(1)} {
				for name, inject := range faults {
					damaged, muster := slurm[part], maps.Clone(slurm)
					inject(&damaged)
					muster[part] = damaged
					for _, d := range compare(answer{part: slurm[part]}, muster) {
						if reason := (comparison{s, line, slurm, muster}).acceptance(d); reason != "" {
							t.Errorf("%s %s\n%s %s, which is accepted: %s", s.name, line, part, name, reason)
						}
					}
				}
			}
		}
	}
}
