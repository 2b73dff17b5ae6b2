package jobdiff

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// A grade says how much a difference matters. A case has the grade of its worst difference.
type grade int

const (
	same     grade = iota
	cosmetic       // the job's final state, or a variable that no other grade covers
	lenient        // Muster runs what Slurm refuses or keeps waiting
	other          // more resources, another division of tasks among nodes, or another kind of failure
	// What runs under Slurm is refused or waits; gets fewer CPUs or GPUs or less memory; or has another number
	// of tasks, exit status, or value of a vital variable.
	harmful
)

func (g grade) String() string {
	return [...]string{"same", "cosmetic", "lenient", "other", "harmful"}[g]
}

// Scripts and frameworks calculate with these.
var vitalVariables = []string{
	"SLURM_NTASKS", "SLURM_CPUS_PER_TASK", "SLURM_NTASKS_PER_NODE", "SLURM_GPUS_PER_NODE", "SLURM_GPUS",
	"SLURM_ARRAY_TASK_ID", "PROBE_SET", "PROBE_INHERITED",
}

type difference struct {
	grade         grade
	part          string // a key of the answers
	what          string // a field of result as it is called in JSON, or a variable
	slurm, muster string
}

func (d difference) String() string {
	return fmt.Sprintf("%s, %s: Slurm %s, Muster %s", d.part, d.what, d.slurm, d.muster)
}

// compare returns the differences between two answers to a case, in the order of their parts.
func compare(slurm, muster answer) []difference {
	var found []difference
	for _, part := range slices.Sorted(maps.Keys(slurm)) { // job, script, steps
		a, b := slurm[part], muster[part]
		if a.Outcome != b.Outcome {
			d := difference{other, part, "outcome", a.describeOutcome(), b.describeOutcome()}
			if a.Outcome == runs {
				d.grade = harmful
			} else if b.Outcome == runs {
				d.grade = lenient
			}
			found = append(found, d)
			if part == jobPart || d.grade == lenient { // what follows is no longer comparable
				break
			}
		} else if a.Outcome == runs {
			fields := compareFields(part, a, b)
			if part == scriptPart && slurm[jobPart].Nodes > 1 { // only the totals count, not the first node's share
				for i := range fields {
					fields[i].grade = other
				}
			}
			found = slices.Concat(found, fields, compareVariables(part, a.Env, b.Env))
		}
	}
	return found
}

func (r result) describeOutcome() string {
	if r.Error == "" {
		return string(r.Outcome)
	}
	return fmt.Sprintf("%s (%s)", r.Outcome, strings.ReplaceAll(r.Error, "\n", "; "))
}

func compareFields(part string, a, b result) []difference {
	var found []difference
	add := func(what string, slurm, muster any, g grade) {
		if d := (difference{g, part, what, fmt.Sprint(slurm), fmt.Sprint(muster)}); d.slurm != d.muster {
			found = append(found, d)
		}
	}
	add("state", a.State, b.State, cosmetic)
	add("status", a.Status, b.Status, harmful)
	add("nodes", a.Nodes, b.Nodes, other)
	add("tasks", a.Tasks, b.Tasks, harmful)
	add("tasks per node", a.TasksPerNode, b.TasksPerNode, other)
	add("cpus", a.CPUs, b.CPUs, gradeAmount(a.CPUs, b.CPUs))
	add("memory", a.Memory, b.Memory, gradeAmount(a.Memory, b.Memory))
	add("gpus", a.GPUs, b.GPUs, gradeAmount(a.GPUs, b.GPUs))
	if len(a.GPUsPerTask) > 0 && len(b.GPUsPerTask) > 0 {
		add("gpus per task", a.GPUsPerTask, b.GPUsPerTask, gradeAmount(slices.Min(a.GPUsPerTask), slices.Min(b.GPUsPerTask)))
	}
	return found
}

func gradeAmount(slurm, muster int) grade {
	if muster < slurm {
		return harmful
	}
	return other
}

func compareVariables(part string, slurm, muster map[string]string) []difference {
	const unset = "unset"
	var found []difference
	names := slices.AppendSeq(slices.Collect(maps.Keys(slurm)), maps.Keys(muster))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		d := difference{cosmetic, part, name, cmp.Or(slurm[name], unset), cmp.Or(muster[name], unset)}
		switch {
		case d.slurm == d.muster:
			continue
		case name == "SLURM_TASKS_PER_NODE": // mpirun's slots; Slurm also counts a second thread that nobody asked for
			d.grade = gradeAmount(sumCounts(d.slurm), 2*sumCounts(d.muster))
		case name == "SLURM_LOCALID":
			d.grade = other
		case slices.Contains(vitalVariables, name) && d.slurm != unset:
			d.grade = harmful
		}
		found = append(found, d)
	}
	return found
}

var repeatedCount = regexp.MustCompile(`(\d+)(?:\(x(\d+)\))?`)

// sumCounts adds up a list such as 4(x2),1.
func sumCounts(list string) int {
	sum := 0
	for _, m := range repeatedCount.FindAllStringSubmatch(list, -1) {
		sum += number(m[1]) * number(cmp.Or(m[2], "1"))
	}
	return sum
}
