package property

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"muster/job"
)

// options maps the long option names of one job to their values. 0 means the option takes no
// value, or has it in its name. A name that ends in ":" or "-" is a prefix to which the value is
// appended.
type options map[string]int

func (o options) args() []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(o)) {
		switch {
		case o[name] == 0:
			out = append(out, "--"+name)
		case strings.HasSuffix(name, ":") || strings.HasSuffix(name, "-"):
			out = append(out, fmt.Sprintf("--%s%d", name, o[name]))
		default:
			out = append(out, fmt.Sprintf("--%s=%d", name, o[name]))
		}
	}
	return out
}

func (o options) String() string { return strings.Join(o.args(), " ") }

func (o options) has(name string) bool {
	_, given := o[name]
	return given
}

// addOneOf adds one of the alternatives to o, chosen at random.
func (o options) addOneOf(r *rand.Rand, alternatives ...options) {
	maps.Copy(o, alternatives[r.IntN(len(alternatives))])
}

// randomOptions picks a layout that fits on nodes a2 to a4 and expresses it with a random
// combination of options, so the job can always run.
func randomOptions(r *rand.Rand) options {
	// tasks and gpus are per node.
	nodes := 1 + r.IntN(3)
	tasks := 1 + r.IntN(4)
	cpus := 1 + r.IntN(8/tasks)
	gpus := r.IntN(5)
	o := options{"time": 1 + r.IntN(20)}
	o.addOneOf(r, options{"ntasks": nodes * tasks}, options{"nodes": nodes, "ntasks": nodes * tasks},
		options{"nodes": nodes, "ntasks-per-node": tasks}, options{"ntasks": nodes * tasks, "ntasks-per-node": tasks},
		options{"nodes": nodes}, options{"nodes=1-": nodes, "ntasks": nodes * tasks}, options{"nodes=1-": nodes, "ntasks-per-node": tasks})
	cpuChoices := []options{nil, {"cpus-per-task": cpus}, {"mincpus": cpus * tasks}}
	memoryChoices := []options{nil, {"mem": 1 + r.IntN(8000)}, {"mem-per-cpu": 1 + r.IntN(500)}}
	if gpus > 0 {
		gpuChoices := []options{{"gpus": nodes * gpus}, {"gpus=a100:": nodes * gpus}, {"gres=gpu:": gpus}, {"gpus-per-node": gpus}}
		if gpus%2 == 0 && o.has("ntasks") { // without --ntasks, sockets count as tasks
			gpuChoices = append(gpuChoices, options{"gpus-per-socket": gpus / 2, "sockets-per-node": 2})
		}
		if gpus%tasks == 0 && (o.has("ntasks") || o.has("nodes") && o.has("ntasks-per-node")) {
			gpuChoices = append(gpuChoices, options{"gpus-per-task": gpus / tasks})
		}
		if tasks%gpus == 0 && o.has("ntasks") && !o.has("ntasks-per-node") {
			gpuChoices = append(gpuChoices, options{"ntasks-per-gpu": tasks / gpus, "gpus": nodes * gpus})
		}
		o.addOneOf(r, gpuChoices...)
		cpuChoices = append(cpuChoices, options{"cpus-per-gpu": 8 / gpus})
		memoryChoices = append(memoryChoices, options{"mem-per-gpu": 1 + r.IntN(2000)})
	}
	o.addOneOf(r, cpuChoices...)
	o.addOneOf(r, memoryChoices...)
	for range r.IntN(3) {
		// The wait for switches ends on a full minute, when the test cluster runs a cycle. A real
		// controller is woken by Plan.Wake.
		o.addOneOf(r, options{"exclusive": 0}, options{"contiguous": 0}, options{"spread-job": 0}, options{"hint=nomultithread": 0},
			options{"nodelist=a2": 0}, options{"exclude=a1": 0}, options{"constraint=fast": 0}, options{"prefer=fast": 0},
			options{"licenses=foo:": 1 + r.IntN(3)}, options{"switches=1@4:": 59}, options{"use-min-nodes": 0}, options{"exclusive=user": 0},
			options{"constraint=[fast*1]": 0}, options{"constraint=[slow|fast]": 0}, options{"ntasks-per-core": 1}, options{"threads-per-core": 1})
	}
	if o.has("ntasks-per-core") || o.has("threads-per-core") || o.has("sockets-per-node") {
		delete(o, "hint=nomultithread") // sbatch ignores the hint with these options
	}
	if o.has("exclusive") {
		delete(o, "exclusive=user") // the later option would override the earlier
	}
	return o
}

// violatedOption returns the name of an option that the allocation does not satisfy, or "" if it
// satisfies all.
func (o options) violatedOption(a *job.Allocation) string {
	tasks := 0
	gpus := 0
	types := map[string]bool{}
	for i := range a.Nodes {
		s := &a.Nodes[i]
		gpusOnNode := 0
		for _, d := range s.GRES {
			gpusOnNode += d.Index.Len()
			types[d.Type] = true
		}
		if name := o.violatedOptionOnNode(s, gpusOnNode); name != "" {
			return name
		}
		tasks += int(s.Tasks)
		gpus += gpusOnNode
	}
	return o.firstViolated(map[string]bool{
		"nodes":               len(a.Nodes) == o["nodes"],
		"ntasks":              tasks == o["ntasks"],
		"gpus":                o.gpusMatch(gpus, o["gpus"]) && len(types) == 1,
		"gpus=a100:":          o.gpusMatch(gpus, o["gpus=a100:"]) && len(types) == 1 && types["a100"],
		"gres=gpu:":           len(types) == 1,
		"nodelist=a2":         slices.ContainsFunc(a.Nodes, func(s job.Share) bool { return s.Name == "a2" }),
		"nodes=1-":            len(a.Nodes) <= o["nodes=1-"],
		"constraint=[fast*1]": slices.ContainsFunc(a.Nodes, func(s job.Share) bool { return s.Name[0] == 'a' }) || o.has("constraint=[slow|fast]"),
		"contiguous":          int(a.Nodes[len(a.Nodes)-1].Node-a.Nodes[0].Node) == len(a.Nodes)-1,
	})
}

// violatedOptionOnNode is like violatedOption for one node, on which the job has the given number
// of GPUs.
func (o options) violatedOptionOnNode(s *job.Share, gpus int) string {
	tasks := int(s.Tasks)
	cpus := int(s.CPUs)
	memory := int(s.MemoryMB)
	hasTaskCount := o.has("ntasks") || o.has("ntasks-per-node") || !o.has("exclusive") // otherwise there is one task per CPU
	return o.firstViolated(map[string]bool{
		"ntasks":             tasks > 0 && cpus >= tasks,
		"ntasks-per-node":    tasks == o["ntasks-per-node"] || o.has("ntasks") && tasks < o["ntasks-per-node"],
		"ntasks-per-gpu":     tasks <= gpus*o["ntasks-per-gpu"],
		"cpus-per-task":      cpus >= tasks*o["cpus-per-task"],
		"cpus-per-gpu":       cpus >= gpus*o["cpus-per-gpu"] || o.has("exclusive"),
		"gpus":               gpus > 0,
		"gres=gpu:":          o.gpusMatch(gpus, o["gres=gpu:"]),
		"gpus-per-node":      o.gpusMatch(gpus, o["gpus-per-node"]),
		"gpus-per-task":      o.gpusMatch(gpus, tasks*o["gpus-per-task"]),
		"gpus-per-socket":    o.gpusMatch(gpus, 2*o["gpus-per-socket"]),
		"ntasks-per-core":    s.Cores.Len() >= tasks || !hasTaskCount,
		"threads-per-core":   s.Cores.Len() >= tasks*max(1, o["cpus-per-task"]) || !hasTaskCount,
		"mem":                memory == o["mem"],
		"mem-per-cpu":        memory >= tasks*max(1, o["cpus-per-task"])*o["mem-per-cpu"],
		"mem-per-gpu":        memory == gpus*o["mem-per-gpu"],
		"hint=nomultithread": s.Cores.Len() >= tasks*max(1, o["cpus-per-task"]) || !hasTaskCount,
		"exclusive":          s.WholeNode || s.Shared && s.Cores.Len() == 8, // OverSubscribe=FORCE shares even whole nodes
		"exclude=a1":         s.Name != "a1",
		"constraint=fast":    s.Name[0] == 'a',
	})
}

// gpusMatch reports whether a job got the number of GPUs it wants. An exclusive job may get more:
// all those of its nodes.
func (o options) gpusMatch(got, want int) bool {
	return got == want || got > want && o.has("exclusive")
}

// firstViolated returns the first option, by name, that is set in o and false in met, or "" if
// there is none.
func (o options) firstViolated(met map[string]bool) string {
	for _, name := range slices.Sorted(maps.Keys(met)) {
		if o.has(name) && !met[name] {
			return name
		}
	}
	return ""
}
