package requestfuzz

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"

	"muster/api"
	"muster/job"
	"muster/state"
)

// user is an unprivileged caller.
type user struct {
	name string
	uid  uint32
}

var users = []user{{"alice", 1000}, {"bob", 1001}}

func (u user) caller() api.Caller {
	return api.Caller{UID: u.uid, GID: u.uid, User: u.name, Group: u.name, GroupNames: []string{u.name}}
}

// marker returns the text that identifies u's private data. Only u's requests contain it.
func (u user) marker() string { return "secret-of-" + u.name }

// submittedJob is a job that the controller has accepted.
type submittedJob struct {
	id    job.ID
	owner user
	tasks taskRange // zero unless the job is an array
}

// generator makes the random choices of a sequence.
//
// Choices that are uniform and independent rarely add up to an extreme state. Each sequence
// therefore has its own favorites and its own set of disabled features ("swarm testing", Groce et
// al., ISSTA 2012).
type generator struct {
	*rand.Rand
	seed      uint64
	snapshot  func() *state.Snapshot
	user      user // the caller of the request being generated
	submitted []submittedJob
	tasks     taskRange // of the most recently generated job
}

func newGenerator(seed uint64) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed}
}

// bias returns a number in [0, n) that is fixed for a sequence and a topic.
func (g *generator) bias(topic string, n int) int {
	h := fnv.New64a()
	h.Write([]byte(topic))
	return rand.New(rand.NewPCG(g.seed, h.Sum64())).IntN(n)
}

// chance reports whether to use a feature. Some sequences never use it, some do with the given
// probability, and some do four times as often.
func (g *generator) chance(feature string, percent int) bool {
	return g.IntN(100) < percent*[]int{0, 1, 1, 4}[g.bias(feature, 4)]
}

func oneOf[T any](g *generator, options ...T) T { return options[g.IntN(len(options))] }

// favorite is like oneOf, but returns the same option for a topic more than half of the time.
func favorite[T any](g *generator, topic string, options ...T) T {
	if g.IntN(5) < 3 {
		return options[g.bias(topic, len(options))]
	}
	return oneOf(g, options...)
}

// count returns a number of items, which is usually small.
func (g *generator) count(topic string) int {
	if g.chance(topic, 15) {
		return favorite(g, topic+" count", 10, 40, 100, 400, 2000)
	}
	return 1 + g.IntN(2)
}

// nodeMemoryMB is the memory of every node.
const nodeMemoryMB = 16000

// clusterTOML returns a configuration with nodes n1 to n8.
func (g *generator) clusterTOML() string {
	return fmt.Sprintf(`name = "fuzz"
[[node]]
names = "n[1-4]"
sockets = 2
cores = 4
threads = 2
memory = %[1]d
features = ["fast", "big"]
gres = ["gpu:a100:4"]
[[node]]
names = "n[5-8]"
cpus = 8
memory = %[1]d
features = ["slow"]
[[partition]]
name = "main"
default = true
default_time = 30
[[partition]]
name = "urgent"
nodes = "n[3-6]"
priority_tier = 2
max_time = 60
oversubscribe = %[2]q
[[license]]
name = "matlab"
total = 4
[[option]]
name = "image"
help = "container image"
[programs]
ports = "12000-12099"
[scratch]
base = "/scratch"
copy = ["/bin/cp"]
[priority]
user_top = true
age = 1000
fair_share = 1000
job_size = 100
qos = 1000
[limits]
max_jobs = %[3]d
[policy]
private_data = %[4]s
enforce = %[5]s
%[6]s
%[7]s
`,
		nodeMemoryMB,
		oneOf(g, "NO", "NO", "YES:2"),
		oneOf(g, 60, 500, 10_000, 10_000),
		oneOf(g, `[]`, `["jobs"]`, `["jobs", "usage", "users", "accounts", "reservations"]`),
		oneOf(g, `[]`, `["associations", "limits", "qos"]`),
		oneOf(g, "", "def_mem_per_cpu = 100", "def_mem_per_cpu = 100\nmax_mem_per_node = 1000", "def_mem_per_node = 500\nmax_mem_per_cpu = 1000"),
		oneOf(g, "", "preempt = \"partition_prio\"", "preempt = \"partition_prio\"\npreempt_mode = \"SUSPEND\""))
}

// anyJob returns a submitted job, usually a recent one of the caller that is still in memory.
func (g *generator) anyJob() submittedJob {
	candidates := g.submitted
	if g.IntN(10) > 0 {
		snap := g.snapshot()
		wantArray := g.chance("target arrays", 25)
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(j submittedJob) bool {
			return j.owner != g.user || snap.Job(j.id) == nil || wantArray && j.tasks == taskRange{}
		})
	}
	if len(candidates) == 0 {
		return submittedJob{id: job.ID(g.IntN(int(g.snapshot().NextJobID()) + 1))}
	}
	return favorite(g, "target", candidates[0], candidates[len(candidates)-1], oneOf(g, candidates...))
}

// runningJob returns one of the caller's running jobs if there is any.
func (g *generator) runningJob() *job.Job {
	var own []*job.Job
	for j := range g.snapshot().AllocatedJobs() {
		if j.Owner.UID == g.user.uid && j.State.IsActive() {
			own = append(own, j)
		}
	}
	if len(own) == 0 || g.IntN(20) == 0 {
		return &job.Job{ID: g.anyJob().id}
	}
	return favorite(g, "running target", own[0], oneOf(g, own...))
}

// taskRange is the lowest and highest index of an array.
type taskRange struct{ first, last int }

// arraySpec returns a value for --array.
func (g *generator) arraySpec() (string, taskRange) {
	last := favorite(g, "array size", 1, 9, 100, 5000, 999_999, 999_999)
	r := taskRange{favorite(g, "array start", 0, 0, 1, last-last/100), last}
	spec := fmt.Sprintf("%d-%d", r.first, r.last)
	switch favorite(g, "array shape", "dense", "dense", "stride", "strides", "list") {
	case "stride":
		spec += fmt.Sprint(":", 2+g.IntN(5))
	case "strides":
		spec += fmt.Sprintf(":%d,%d-%d:%d", 2+g.IntN(3), min(r.first+1, r.last), r.last, 3+g.IntN(5))
	case "list":
		spec = strings.Join(g.taskRanges(r, g.count("array items")), ",")
	}
	if g.chance("throttle", 15) {
		spec += fmt.Sprint("%", 1+g.IntN(4))
	}
	return spec, r
}

// taskRanges returns up to n disjoint indexes or ranges in r.
func (g *generator) taskRanges(r taskRange, n int) []string {
	width := favorite(g, "range width", 1, 2, 5)
	stride := width + favorite(g, "range gap", 0, 1, (r.last-r.first)/n)
	first := max(r.first, favorite(g, "range position", r.first, r.last-n*stride))
	var list []string
	for i := first; i <= r.last && len(list) < n; i += stride {
		if width == 1 {
			list = append(list, fmt.Sprint(i))
		} else {
			list = append(list, fmt.Sprintf("%d-%d", i, min(i+width-1, r.last)))
		}
	}
	return list
}

// jobSpecs returns job arguments in the syntax of scancel and scontrol.
func (g *generator) jobSpecs() []string {
	j := g.anyJob()
	n := g.count("targets")
	var list []string
	switch {
	case j.tasks != taskRange{} && g.IntN(4) > 0:
		ranges := g.taskRanges(j.tasks, n)
		if g.IntN(3) == 0 {
			ranges = []string{strings.Join(ranges, ",")}
		}
		for _, r := range ranges {
			if strings.ContainsAny(r, ",-") {
				r = "[" + r + "]"
			}
			list = append(list, fmt.Sprintf("%d_%s", j.id, r))
		}
	case g.IntN(4) == 0:
		list = append(list, g.runningJob().ID.String()+oneOf(g, "", "", "", ".0", ".batch", "+0", "+1"))
	default:
		for i := range n {
			list = append(list, (j.id + job.ID(i)).String())
		}
	}
	return list
}

// dependency returns a value for --dependency.
func (g *generator) dependency() string {
	var list []string
	first := g.anyJob()
	for i := range g.count("dependencies") {
		kind := favorite(g, "dependency kind", "after", "afterok", "afternotok", "afterany", "aftercorr", "aftercorr", "singleton")
		id := 1 + (first.id+job.ID(i)-1)%max(1, g.snapshot().NextJobID()-1)
		switch {
		case kind == "singleton":
			list = append(list, kind)
		case kind == "after" && g.IntN(2) == 0:
			list = append(list, fmt.Sprintf("after:%d+%d", id, g.IntN(3)))
		case first.tasks != taskRange{} && g.chance("dependency on a task", 20):
			list = append(list, fmt.Sprintf("%s:%d_%d", kind, first.id, first.tasks.first+i))
		default:
			list = append(list, fmt.Sprintf("%s:%d", kind, id))
		}
	}
	return strings.Join(list, favorite(g, "dependency separator", ",", ",", "?"))
}

// privateText returns a text with the caller's marker.
func (g *generator) privateText() string { return fmt.Sprint(g.user.marker(), g.IntN(3)) }

func (g *generator) nodeNames() []string {
	var names []string
	for _, i := range g.Perm(8)[:1+g.IntN(3)] {
		names = append(names, fmt.Sprint("n", i+1))
	}
	return names
}

// futureTime returns a time from a second ago to a year ahead.
func (g *generator) futureTime() job.Time {
	return g.snapshot().Now() + 1000*oneOf[job.Time](g, -1, 2, 60, 3600, 86_400, 365*86_400)
}
