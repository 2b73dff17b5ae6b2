package property

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"muster/job"
)

// options are those of one job, by their long names. Those without a value have 0.
type options map[string]int

func (o options) words() []string {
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

func (o options) String() string { return strings.Join(o.words(), " ") }

func (o options) has(name string) bool {
	_, given := o[name]
	return given
}

// oneOf adds one of several ways to say something.
func (o options) oneOf(r *rand.Rand, ways ...options) { maps.Copy(o, ways[r.IntN(len(ways))]) }

// randomOptions draws a layout that fits the nodes a2 to a4, and says it in one of many ways. So
// there is always a way to run the job.
func randomOptions(r *rand.Rand) options {
	// tasks and gpus are of each node
	nodes := 1 + r.IntN(3)
	tasks := 1 + r.IntN(4)
	cpus := 1 + r.IntN(8/tasks)
	gpus := r.IntN(5)
	o := options{"time": 1 + r.IntN(20)}
	o.oneOf(r, options{"ntasks": nodes * tasks}, options{"nodes": nodes, "ntasks": nodes * tasks},
		options{"nodes": nodes, "ntasks-per-node": tasks}, options{"ntasks": nodes * tasks, "ntasks-per-node": tasks},
		options{"nodes": nodes}, options{"nodes=1-": nodes, "ntasks": nodes * tasks}, options{"nodes=1-": nodes, "ntasks-per-node": tasks})
	cpuWays := []options{nil, {"cpus-per-task": cpus}, {"mincpus": cpus * tasks}}
	memoryWays := []options{nil, {"mem": 1 + r.IntN(8000)}, {"mem-per-cpu": 1 + r.IntN(500)}}
	if gpus > 0 {
		ways := []options{{"gpus": nodes * gpus}, {"gpus=a100:": nodes * gpus}, {"gres=gpu:": gpus}, {"gpus-per-node": gpus}}
		if gpus%2 == 0 && o.has("ntasks") { // without, sockets count as tasks
			ways = append(ways, options{"gpus-per-socket": gpus / 2, "sockets-per-node": 2})
		}
		if gpus%tasks == 0 && (o.has("ntasks") || o.has("nodes") && o.has("ntasks-per-node")) {
			ways = append(ways, options{"gpus-per-task": gpus / tasks})
		}
		if tasks%gpus == 0 && o.has("ntasks") && !o.has("ntasks-per-node") {
			ways = append(ways, options{"ntasks-per-gpu": tasks / gpus, "gpus": nodes * gpus})
		}
		o.oneOf(r, ways...)
		cpuWays = append(cpuWays, options{"cpus-per-gpu": 8 / gpus})
		memoryWays = append(memoryWays, options{"mem-per-gpu": 1 + r.IntN(2000)})
	}
	o.oneOf(r, cpuWays...)
	o.oneOf(r, memoryWays...)
	for range r.IntN(3) {
		// The wait for switches ends at a full minute, when the sites plan. A controller is woken for it (Plan.Wake).
		o.oneOf(r, options{"exclusive": 0}, options{"contiguous": 0}, options{"spread-job": 0}, options{"hint=nomultithread": 0},
			options{"nodelist=a2": 0}, options{"exclude=a1": 0}, options{"constraint=fast": 0}, options{"prefer=fast": 0},
			options{"licenses=foo:": 1 + r.IntN(3)}, options{"switches=1@4:": 59}, options{"use-min-nodes": 0}, options{"exclusive=user": 0},
			options{"constraint=[fast*1]": 0}, options{"constraint=[slow|fast]": 0}, options{"ntasks-per-core": 1}, options{"threads-per-core": 1})
	}
	if o.has("ntasks-per-core") || o.has("threads-per-core") || o.has("sockets-per-node") {
		delete(o, "hint=nomultithread") // sbatch passes it over then
	}
	if o.has("exclusive") {
		delete(o, "exclusive=user") // the later one would count
	}
	return o
}

// unmet names an option that an allocation does not meet; "" if it meets all.
func (o options) unmet(a *job.Allocation) string {
	tasks := 0
	gpus := 0
	types := map[string]bool{}
	for i := range a.Nodes {
		s := &a.Nodes[i]
		here := 0
		for _, d := range s.Gres {
			here += d.Index.Len()
			types[d.Type] = true
		}
		if name := o.unmetOn(s, here); name != "" {
			return name
		}
		tasks = tasks + int(s.Tasks)
		gpus = gpus + here
	}
	return o.firstOf(map[string]bool{
		"nodes":               len(a.Nodes) == o["nodes"],
		"ntasks":              tasks == o["ntasks"],
		"gpus":                o.gets(gpus, o["gpus"]) && len(types) == 1,
		"gpus=a100:":          o.gets(gpus, o["gpus=a100:"]) && len(types) == 1 && types["a100"],
		"gres=gpu:":           len(types) == 1,
		"nodelist=a2":         slices.ContainsFunc(a.Nodes, func(s job.Share) bool { return s.Name == "a2" }),
		"nodes=1-":            len(a.Nodes) <= o["nodes=1-"],
		"constraint=[fast*1]": slices.ContainsFunc(a.Nodes, func(s job.Share) bool { return s.Name[0] == 'a' }) || o.has("constraint=[slow|fast]"),
		"contiguous":          int(a.Nodes[len(a.Nodes)-1].Node-a.Nodes[0].Node) == len(a.Nodes)-1,
	})
}

// unmetOn is unmet for one node, of which the job has so many GPUs.
func (o options) unmetOn(s *job.Share, gpus int) string {
	tasks := int(s.Tasks)
	cpus := int(s.CPUs)
	memory := int(s.MemoryMB)
	counted := o.has("ntasks") || o.has("ntasks-per-node") || !o.has("exclusive") // else each CPU is there for a task
	return o.firstOf(map[string]bool{
		"ntasks":             tasks > 0 && cpus >= tasks,
		"ntasks-per-node":    tasks == o["ntasks-per-node"] || o.has("ntasks") && tasks < o["ntasks-per-node"],
		"ntasks-per-gpu":     tasks <= gpus*o["ntasks-per-gpu"],
		"cpus-per-task":      cpus >= tasks*o["cpus-per-task"],
		"cpus-per-gpu":       cpus >= gpus*o["cpus-per-gpu"] || o.has("exclusive"),
		"gpus":               gpus > 0,
		"gres=gpu:":          o.gets(gpus, o["gres=gpu:"]),
		"gpus-per-node":      o.gets(gpus, o["gpus-per-node"]),
		"gpus-per-task":      o.gets(gpus, tasks*o["gpus-per-task"]),
		"gpus-per-socket":    o.gets(gpus, 2*o["gpus-per-socket"]),
		"ntasks-per-core":    s.Cores.Len() >= tasks || !counted,
		"threads-per-core":   s.Cores.Len() >= tasks*max(1, o["cpus-per-task"]) || !counted,
		"mem":                memory == o["mem"],
		"mem-per-cpu":        memory >= tasks*max(1, o["cpus-per-task"])*o["mem-per-cpu"],
		"mem-per-gpu":        memory == gpus*o["mem-per-gpu"],
		"hint=nomultithread": s.Cores.Len() >= tasks*max(1, o["cpus-per-task"]) || !counted,
		"exclusive":          s.WholeNode || s.Shared && s.Cores.Len() == 8, // with FORCE whole nodes are shared
		"exclude=a1":         s.Name != "a1",
		"constraint=fast":    s.Name[0] == 'a',
	})
}

// gets tells whether a job has as many GPUs as it wants; an exclusive one has all of its nodes'.
func (o options) gets(has, wants int) bool { return has == wants || has > wants && o.has("exclusive") }

// firstOf names the first option that is given and not met.
func (o options) firstOf(met map[string]bool) string {
	for _, name := range slices.Sorted(maps.Keys(met)) {
		if o.has(name) && !met[name] {
			return name
		}
	}
	return ""
}
