package jobdiff

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// probeScript is what every task and the job's script run. It records the variables, the GPUs that it may open
// and its memory limits. Task 1 exits with status 3, to compare exit codes. The arguments of the format are the
// directories of the devices and of the case.
const probeScript = `#!/bin/sh
for i in 0 1 2 3; do [ -r %[1]s/$SLURMD_NODENAME/gpu$i ] && open=$open$i; done
while IFS=: read -r _ controller group; do
	case $controller in memory) at=/sys/fs/cgroup/memory$group; break;; "") at=/sys/fs/cgroup$group;; esac
done </proc/self/cgroup
while [ -n "$at" ]; do
	for f in $at/memory.limit_in_bytes $at/memory.max; do [ -r $f ] && read -r n <$f && limits="$limits $n"; done
	at=${at%%/*}
done
export OPEN_GPUS="$open" MEMORY_LIMITS="$limits"
export -p >%[2]s/$1.task.$SLURM_PROCID
[ "$2" = stay ] && exec /usr/bin/flock -s %[2]s/gate /bin/true
[ "$SLURM_PROCID" != 1 ] || exit 3
`

var (
	exportLine = regexp.MustCompile(`(?m)^export (\w+)=['"]?(.*?)['"]?$`)
	digits     = regexp.MustCompile(`\d+`)

	comparedVariable = regexp.MustCompile(`^(SLURM|PROBE)`)
	// These name a host, a time or an ID. Only their presence is compared.
	arbitraryVariable = regexp.MustCompile(`(JOB_?ID|STEP_?ID|NODELIST|NODENAME|_HOST|PORT|_PID|_TIME|ADDR|_DIR|PARTITION|JOB_NAME|SLUID|JOB_GPUS|STEP_GPUS)$`)
	// These depend on the test bed.
	ignoredVariable = regexp.MustCompile(`^SLURM_(CONF|CPU_BIND.*|JOB_ACCOUNT|JOB_QOS)$`)
)

// A task is what one run of probeScript saw.
type task struct {
	rank   int
	node   string
	gpus   []rune // the indexes of those that CUDA would use
	cpus   int    // of the step on the node
	memory int    // MB
	env    map[string]string
}

func parseTask(exports string) task {
	env := map[string]string{}
	for _, m := range exportLine.FindAllStringSubmatch(exports, -1) {
		env[m[1]] = m[2]
	}
	// salloc's script has neither a rank nor CPUs.
	t := task{
		rank: number(cmp.Or(env["SLURM_PROCID"], "0")), cpus: number(cmp.Or(env["SLURM_CPUS_ON_NODE"], "0")),
		node: env["SLURMD_NODENAME"], memory: standardNode.memory, env: map[string]string{},
	}
	for _, limit := range digits.FindAllString(env["MEMORY_LIMITS"], -1) {
		t.memory = min(t.memory, number(limit)>>20)
	}
	for name, value := range env {
		if arbitraryVariable.MatchString(name) {
			value = "*"
		}
		if comparedVariable.MatchString(name) && !ignoredVariable.MatchString(name) {
			t.env[name] = value
		}
	}
	list, isListed := env["CUDA_VISIBLE_DEVICES"]
	visible := strings.Split(list, ",")
	if isListed {
		t.env["CUDA_VISIBLE_DEVICES"] = fmt.Sprintf("%d listed", len(visible))
	}
	for i, gpu := range env["OPEN_GPUS"] { // CUDA numbers the devices that it can open
		if !isListed || slices.Contains(visible, strconv.Itoa(i)) {
			t.gpus = append(t.gpus, gpu)
		}
	}
	return t
}

// readTasks summarizes the tasks that ran probeScript under a name. Without any, the outcome is refused.
func readTasks(dir, name string, threads, status int) (result, error) {
	paths, err := filepath.Glob(filepath.Join(dir, name+".task.*"))
	if err != nil || len(paths) == 0 {
		return result{Outcome: refused}, err
	}
	var tasks []task
	for _, path := range paths {
		exports, err := os.ReadFile(path)
		if err != nil {
			return result{}, err
		}
		tasks = append(tasks, parseTask(string(exports)))
	}
	slices.SortFunc(tasks, func(a, b task) int { return a.rank - b.rank })

	r := result{Outcome: runs, Status: status, Tasks: len(tasks), Env: mergeVariables(tasks)}
	last, counts, gpus := map[string]task{}, map[string]int{}, map[string]bool{}
	for _, t := range tasks {
		last[t.node] = t
		counts[t.node]++
		for _, gpu := range t.gpus {
			gpus[t.node+"/"+string(gpu)] = true
		}
		r.GPUsPerTask = append(r.GPUsPerTask, len(t.gpus))
	}
	for _, t := range last {
		r.CPUs += (t.cpus + threads - 1) / threads * threads
		r.Memory += t.memory
	}
	r.GPUs = len(gpus)
	r.TasksPerNode = slices.Sorted(maps.Values(counts))
	slices.Reverse(r.TasksPerNode)
	slices.Sort(r.GPUsPerTask)
	return r, nil
}

// mergeVariables returns each variable's common value, or else its values in all tasks, with - for none.
func mergeVariables(tasks []task) map[string]string {
	merged := map[string]string{}
	for _, t := range tasks {
		maps.Copy(merged, t.env)
	}
	for name := range merged {
		var values []string
		for _, t := range tasks {
			value, ok := t.env[name]
			if !ok {
				value = "-"
			}
			values = append(values, value)
		}
		if len(slices.Compact(slices.Clone(values))) > 1 {
			merged[name] = strings.Join(values, " ")
		}
	}
	return merged
}
