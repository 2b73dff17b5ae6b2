package jobdiff

import (
	"fmt"
	"slices"
	"testing"
)

func TestCompare(t *testing.T) {
	job := func(r result) answer { r.Outcome = runs; return answer{jobPart: r} }
	step := func(r result) answer { r.Outcome = runs; return answer{stepPart(1): r} }
	variable := func(name, value string) answer { return step(result{Env: map[string]string{name: value}}) }
	script := func(nodes, cpus int) answer {
		return answer{jobPart: {Outcome: runs, Nodes: nodes}, scriptPart: {Outcome: runs, CPUs: cpus}}
	}
	twoSteps := func(first outcome, cpus int) answer {
		return answer{stepPart(1): {Outcome: first}, stepPart(2): {Outcome: runs, CPUs: cpus}}
	}
	for _, c := range []struct {
		name          string
		slurm, muster answer
		want          []string
	}{
		{"equal", script(1, 4), script(1, 4), nil},
		{"fewer CPUs", job(result{CPUs: 4}), job(result{CPUs: 2}), []string{"harmful job cpus"}},
		{"more CPUs", job(result{CPUs: 2}), job(result{CPUs: 4}), []string{"other job cpus"}},
		{"less memory and no GPU", step(result{Memory: 2, GPUs: 1}), step(result{Memory: 1}), []string{"harmful step 1 memory", "harmful step 1 gpus"}},
		{"more tasks", step(result{Tasks: 1}), step(result{Tasks: 4}), []string{"harmful step 1 tasks"}},
		{"exit status", step(result{Status: 3}), step(result{}), []string{"harmful step 1 status"}},
		{"a task without a GPU", step(result{GPUsPerTask: []int{1, 1}}), step(result{GPUsPerTask: []int{0, 2}}), []string{"harmful step 1 gpus per task"}},
		{"a task with another GPU", step(result{GPUsPerTask: []int{1, 1}}), step(result{GPUsPerTask: []int{1, 2}}), []string{"other step 1 gpus per task"}},
		{"division of tasks", step(result{TasksPerNode: []int{3, 1}}), step(result{TasksPerNode: []int{2, 2}}), []string{"other step 1 tasks per node"}},
		{"script on the only node", script(1, 4), script(1, 2), []string{"harmful script cpus"}},
		{"script on one of two nodes", script(2, 4), script(2, 2), []string{"other script cpus"}},

		{"job refused", script(1, 4), answer{jobPart: {Outcome: refused}}, []string{"harmful job outcome"}},
		{"job accepted", answer{jobPart: {Outcome: refused}}, script(1, 4), []string{"lenient job outcome"}},
		{"another failure", answer{jobPart: {Outcome: pends}}, answer{jobPart: {Outcome: refused}}, []string{"other job outcome"}},
		{"wording of an error", answer{jobPart: {Outcome: refused, Error: "a"}}, answer{jobPart: {Outcome: refused, Error: "b"}}, nil},
		{"after a step that waits", twoSteps(runs, 4), twoSteps(waits, 2), []string{"harmful step 1 outcome", "harmful step 2 cpus"}},
		{"after a lenient step", twoSteps(waits, 4), twoSteps(runs, 2), []string{"lenient step 1 outcome"}},

		{"vital variable changed", variable("SLURM_NTASKS", "2"), variable("SLURM_NTASKS", "1"), []string{"harmful step 1 SLURM_NTASKS"}},
		{"vital variable missing", variable("SLURM_NTASKS", "2"), step(result{}), []string{"harmful step 1 SLURM_NTASKS"}},
		{"vital variable added", step(result{}), variable("SLURM_NTASKS", "2"), []string{"cosmetic step 1 SLURM_NTASKS"}},
		{"another variable", variable("SLURM_GTIDS", "0"), variable("SLURM_GTIDS", "1"), []string{"cosmetic step 1 SLURM_GTIDS"}},
		{"half of the slots", variable("SLURM_TASKS_PER_NODE", "2(x2)"), variable("SLURM_TASKS_PER_NODE", "1(x2)"), []string{"other step 1 SLURM_TASKS_PER_NODE"}},
		{"less than half", variable("SLURM_TASKS_PER_NODE", "2(x2),1"), variable("SLURM_TASKS_PER_NODE", "2"), []string{"harmful step 1 SLURM_TASKS_PER_NODE"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			for _, d := range compare(c.slurm, c.muster) {
				got = append(got, fmt.Sprint(d.grade, " ", d.part, " ", d.what))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
