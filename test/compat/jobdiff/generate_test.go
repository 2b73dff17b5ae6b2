package jobdiff

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A mix is a way of choosing cases.
type mix int

const (
	field mix = iota // options as often as in public scripts
	wide             // the same, with rare options and concurrent steps made frequent
	parts            // uneven task counts, node ranges, and steps that each take a part of their job
	mixCount
)

// A share is the percentage of scripts that use some options, whose names are separated by spaces.
type share struct {
	names   string
	percent float64
}

// The shares of options are those in 1,040 public scripts from seven computing centers and five projects, with
// each source weighted equally. The shares of commands and of kinds of script are estimates.
var (
	jobSizes = []share{{"nodes ntasks-per-node", 49}, {"nodes", 20}, {"nodes ntasks", 10.5}, {"ntasks", 7}, {"", 6},
		{"ntasks ntasks-per-node", 4}, {"ntasks-per-node", 2.5}, {"nodes ntasks ntasks-per-node", 0.6}}
	jobGPUs     = []share{{"", 59}, {"gres", 24}, {"gpus-per-task", 8.6}, {"gpus-per-node", 6.8}, {"gpus", 1.7}, {"gpus ntasks-per-gpu", 0.2}}
	jobCPUs     = []share{{"", 43}, {"cpus-per-task", 57}, {"cpus-per-gpu", 0.4}}
	jobMemory   = []share{{"", 77}, {"mem", 14.6}, {"mem-per-cpu", 5.2}, {"mem-per-gpu", 3.3}}
	jobThreads  = []share{{"", 84}, {"hint", 13.4}, {"ntasks-per-core", 2}, {"threads-per-core", 0.2}}
	jobExtras   = []share{{"exclusive", 14.4}, {"gpu-bind", 4.2}, {"ntasks-per-socket", 1.6}, {"distribution", 1}}
	batchExtras = []share{{"array", 3.9}, {"export", 1.6}}
	stepExtras  = []share{{"distribution", 6.5}, {"hint", 6.4}, {"cpus-per-task", 5.2}, {"gpu-bind", 0.8}, {"export", 0.2}}
	partSizes   = []share{{"nodes", 50}, {"ntasks", 70}, {"ntasks-per-node", 30}, {"cpus-per-task", 15}}
	submitters  = []share{{"sbatch", 85}, {"srun", 10}, {"salloc", 5}}
	scriptKinds = []share{{"plain", 70}, {"restated", 19}, {"helper", 7}, {"farm", 3}, {"monitor", 1}}

	needGPUs = []string{"cpus-per-gpu", "mem-per-gpu", "gpu-bind", "gres", "gpus", "gpus-per-task", "gpus-per-node"}
)

// generate returns the first count distinct cases of a seed that match the site's focus. The mixes take turns.
func (s site) generate(seed uint64, count int) []jobCase {
	focus := regexp.MustCompile(s.focus)
	rng := rand.New(rand.NewPCG(seed, hash(s.name)))
	var cases []jobCase
	for len(cases) < count {
		if c := newGenerator(rng, mix(len(cases))%mixCount).generate(); focus.MatchString(string(c)) && !slices.Contains(cases, c) {
			cases = append(cases, c)
		}
	}
	return cases
}

// A generator chooses a layout that fits standard nodes, and then one of the ways in which people ask for it.
type generator struct {
	rng  *rand.Rand
	mix  mix
	kind string

	nodes, tasksPerNode, cpusPerTask, gpusPerTask int
	gpuOptions, threadOptions, memoryOptions      string
}

func newGenerator(rng *rand.Rand, m mix) *generator {
	g := &generator{rng: rng, mix: m, kind: oneOf(rng, "smt", "flat")}
	g.gpuOptions, g.threadOptions, g.memoryOptions = g.pick(jobGPUs), g.pick(jobThreads), g.pick(jobMemory)
	g.nodes, g.tasksPerNode = oneOf(rng, 1, 1, 1, 1, 2, 2, 2, 3, 4), oneOf(rng, 1, 1, 2, 3, 4, 8)
	if m == parts {
		g.nodes, g.threadOptions = oneOf(rng, 1, 2, 2, 2, 3, 4), ""
	}
	if g.gpuOptions != "" {
		g.tasksPerNode = oneOf(rng, 1, 1, 2, 4, 4)
		g.gpusPerTask = g.fitting(standardNode.gpus, 1, 1, 2, 4)
	}
	room := standardNode.cpus
	if g.threadOptions != "" {
		room /= threadsPerCore[g.kind]
	}
	g.cpusPerTask = g.fitting(room, 1, 1, 2, 3, 4, 4, 6, 7, 8, 8, 16, 32)
	return g
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// fitting chooses an amount per task with which a node's tasks need at most room.
func (g *generator) fitting(room int, amounts ...int) int {
	return oneOf(g.rng, slices.DeleteFunc(amounts, func(n int) bool { return n*g.tasksPerNode > room })...)
}

// pick chooses one of the shares.
func (g *generator) pick(shares []share) string {
	if g.mix == field {
		return g.pickAtLeast(0, shares)
	}
	return g.pickAtLeast(20, shares)
}

func (g *generator) pickAtLeast(percent float64, shares []share) string {
	names, total := "", 0.0
	for _, s := range shares {
		weight := max(s.percent, percent)
		if total += weight; g.rng.Float64()*total < weight {
			names = s.names
		}
	}
	return names
}

// some chooses each of the shares independently.
func (g *generator) some(shares []share) string {
	var names []string
	for _, s := range shares {
		if roll := g.rng.Float64() * 100; roll < s.percent || g.mix != field && roll < 8 {
			names = append(names, s.names)
		}
	}
	return strings.Join(names, " ")
}

// spell returns the named options, each after a space, with the values for perNode tasks on each of the nodes.
func (g *generator) spell(nodes, perNode int, names ...string) string {
	rng, gpus := g.rng, g.gpusPerTask*perNode
	typedGPUs := oneOf(rng, "", "", "", "a100:") + strconv.Itoa(gpus)
	values := map[string]any{
		"nodes": nodes, "ntasks": nodes * perNode, "ntasks-per-node": perNode, "cpus-per-task": g.cpusPerTask,
		"ntasks-per-socket": (perNode + 1) / 2, "ntasks-per-core": oneOf(rng, 1, 1, 1, 2), "ntasks-per-gpu": oneOf(rng, 1, 1, 2),
		"gres": "gpu:" + typedGPUs, "gpus": gpus * nodes, "gpus-per-node": typedGPUs, "gpus-per-task": g.gpusPerTask,
		"cpus-per-gpu": max(1, g.cpusPerTask/max(1, g.gpusPerTask)), "threads-per-core": 1,
		"mem": oneOf(rng, 1000, 1000, 1000, 1000, 0) * perNode, "mem-per-cpu": 400, "mem-per-gpu": 2000,
		"hint":         g.pickAtLeast(0, []share{{"nomultithread", 80}, {"multithread", 10}, {"compute_bound", 10}}),
		"gpu-bind":     oneOf(rng, "closest", "none", "single:1", "per_task:1"),
		"distribution": oneOf(rng, "block:block", "block:block", "block:cyclic", "cyclic", "plane=2"),
		"export":       oneOf(rng, "NONE", "ALL", "ALL,PROBE_SET=1", "PROBE_SET=1"), "array": oneOf(rng, "3", "0-1%1"),
	}
	var options strings.Builder
	all := strings.Fields(strings.Join(names, " "))
	for i, name := range all {
		if slices.Contains(all[:i], name) || gpus == 0 && slices.Contains(needGPUs, name) {
			continue
		}
		options.WriteString(" --" + name)
		if value, ok := values[name]; ok {
			fmt.Fprintf(&options, "=%v", value)
		}
	}
	return options.String()
}

func (g *generator) generate() jobCase {
	submitter, size := g.pickAtLeast(0, submitters), g.pick(jobSizes)
	if !strings.Contains(size, "nodes") && !strings.Contains(size, " ") {
		g.nodes = 1
	}
	switch {
	case g.gpuOptions == "gpus-per-task" && (size == "" || size == "nodes"):
		size += " ntasks"
	case g.gpuOptions == "gpus ntasks-per-gpu" && strings.Contains(size, "nodes"):
		size = "nodes"
	case g.gpuOptions == "gpus ntasks-per-gpu":
		size = ""
	}
	extras := g.some(jobExtras)
	if submitter == "sbatch" {
		extras += " " + g.some(batchExtras)
	}
	job := submitter + g.spell(g.nodes, g.tasksPerNode, size, g.pick(jobCPUs), g.gpuOptions, g.memoryOptions, g.threadOptions, extras)
	steps := g.steps
	if g.mix == parts {
		job, steps = g.makeUneven(job), g.partialSteps
	}
	if submitter == "srun" {
		return newCase(g.kind, []string{job})
	}
	return newCase(g.kind, append([]string{job}, steps()...))
}

// makeUneven sometimes removes a task from a job, or turns its node count into a range.
func (g *generator) makeUneven(job string) string {
	if tasks := g.nodes * g.tasksPerNode; g.tasksPerNode > 1 && g.rng.Float64() < 0.25 {
		job = strings.Replace(job, fmt.Sprint("--ntasks=", tasks), fmt.Sprint("--ntasks=", tasks-1), 1)
	}
	if g.rng.Float64() < 0.1 {
		job = strings.Replace(job, "--nodes=", "--nodes=1-", 1)
	}
	return job
}

func (g *generator) steps() []string {
	rng := g.rng
	gpus := oneOf(rng, "", "", g.gpuOptions, "gpus-per-task", "gres", "gpus")
	oneTask := "srun" + g.spell(1, 1, oneOf(rng, "nodes ntasks", "ntasks"))
	onEachNode := "srun" + g.spell(g.nodes, 1, oneOf(rng, "", "nodes", "ntasks", "nodes ntasks"), "ntasks-per-node")
	switch g.pick(scriptKinds) {
	case "plain":
		return []string{"srun" + g.spell(g.nodes, g.tasksPerNode, g.some(stepExtras))}
	case "restated":
		size := oneOf(rng, "ntasks", "ntasks", "nodes ntasks", "nodes ntasks ntasks-per-node", "ntasks-per-node", "nodes ntasks-per-node")
		if g.mix == field {
			gpus = ""
		}
		return []string{"srun" + g.spell(g.nodes, g.tasksPerNode, size, g.some(stepExtras), gpus)}
	case "helper": // find the head node or copy the data, and then work
		return []string{oneOf(rng, oneTask, onEachNode), "srun"}
	case "monitor":
		return []string{onEachNode + " --overlap &", oneOf(rng, "srun", "srun --overlap")}
	default: // a farm of independent tasks
		needs := g.spell(1, 1, oneOf(rng, "exact", "exclusive"), gpus, oneOf(rng, "", "cpus-per-task"), oneOf(rng, "", g.memoryOptions, g.memoryOptions))
		return slices.Repeat([]string{oneTask + needs + " &"}, max(2, min(4, g.nodes*g.tasksPerNode)))
	}
}

// partialSteps returns steps that each take a part of the job in their own words.
func (g *generator) partialSteps() []string {
	rng := g.rng
	step := func() string {
		return "srun" + g.spell(1+rng.IntN(g.nodes), 1+rng.IntN(g.tasksPerNode), g.some(partSizes),
			oneOf(rng, "", "", g.gpuOptions, "gpus-per-task", "gres", "gpus", "gpus-per-node"),
			oneOf(rng, "", "", "", g.memoryOptions, "gpu-bind", "distribution"),
			oneOf(rng, "", "", "exact", "exclusive", "overlap"))
	}
	a, b := step(), step()
	return oneOf(rng, []string{a, b}, []string{a, b}, []string{a + " &", b}, slices.Repeat([]string{a + " &"}, 3))
}

func TestGenerate(t *testing.T) {
	s := site{name: "test", focus: "^smt"}
	cases := s.generate(1, 300)
	if !slices.Equal(cases[:100], s.generate(1, 100)) {
		t.Error("a smaller count does not give the first cases of the same seed")
	}
	if slices.Equal(cases, s.generate(2, 300)) {
		t.Error("two seeds give the same cases")
	}
	const options = `( --[a-z-]+(=\S+)?)*`
	wellFormed := regexp.MustCompile(`^smt: (srun` + options + `|(sbatch|salloc)` + options + `( ; srun` + options + `( &)?)+)$`)
	for _, c := range cases {
		if !wellFormed.MatchString(string(c)) {
			t.Errorf("malformed or outside the focus: %s", c)
		}
	}
	for _, want := range []string{"salloc", "--hint=", "--ntasks-per-gpu=", "--mem-per-gpu=", "--array=", "--nodes=1-", "--overlap &"} {
		if !slices.ContainsFunc(cases, func(c jobCase) bool { return strings.Contains(string(c), want) }) {
			t.Errorf("no case contains %q", want)
		}
	}
}
