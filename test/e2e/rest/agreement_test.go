package rest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/slurm"
)

// agreement compares what the interfaces report for objects with random values.
type agreement struct {
	*client
	*rand.Rand
}

// A job, a node and a QOS have the same values in the commands' text, in --json, in both REST APIs and in
// the metrics, wherever those show them.
func TestInterfacesAgree(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	for name, test := range map[string]func(agreement, int){"job": agreement.job, "node": agreement.node, "QOS": agreement.qos} {
		t.Run(name, func(t *testing.T) {
			seed := rand.Uint64()
			t.Logf("seed %d", seed)
			a := agreement{&client{site: s, t: t, user: s.admin.user, token: s.admin.token}, rand.New(rand.NewPCG(seed, 0))}
			for round := range 4 {
				test(a, round)
			}
		})
	}
}

// oddText returns a text with characters that some format has to escape.
func (a agreement) oddText() string {
	parts := []string{`a"b`, `c\d`, "größe", "x/y", "two words", "1,2", "k=v", "<&>", "%j"}
	return parts[a.IntN(len(parts))] + parts[a.IntN(len(parts))]
}

// agree checks that each source has the wanted value.
func (a agreement) agree(what string, want any, sources map[string]any) {
	a.t.Helper()
	for source, got := range sources {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			a.t.Errorf("%s: %s has %q, want %q", what, source, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}

// documents returns a function that gives the values at a path in a command's --json output and in a
// response of the Slurm REST API, together with those of other sources.
func (a agreement) documents(url string, command ...string) func(path string, others map[string]any) map[string]any {
	var printed, served any
	if err := json.Unmarshal([]byte(a.run(command[0], slices.Insert(command[1:], 0, "--json")...)), &printed); err != nil {
		a.t.Fatal(err)
	}
	if err := json.Unmarshal(a.expect(http.StatusOK, http.MethodGet, slurmPath("v0.0.45", url), nil), &served); err != nil {
		a.t.Fatal(err)
	}
	return func(path string, others map[string]any) map[string]any {
		others["--json"] = strings.Join(pluck(printed, path), " ")
		others["Slurm REST"] = strings.Join(pluck(served, path), " ")
		return others
	}
}

// metric returns the value of a series, or "" if the page lacks it.
func (a agreement) metric(page, series string) string {
	_, body := do(a.t, a.newRequest(a.t.Context(), http.MethodGet, page, nil))
	for line := range strings.Lines(string(body)) {
		if value, ok := strings.CutPrefix(line, series+" "); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func (a agreement) megabytes(shown string) uint64 {
	a.t.Helper()
	mb, err := slurm.ParseSize(shown, slurm.Mega)
	if err != nil {
		a.t.Fatal(err)
	}
	return mb
}

// job runs a job on n1 and checks both the job and what it holds on the node.
func (a agreement) job(round int) {
	name, cpus, gpus := a.oddText(), 1+a.IntN(8), round%3
	memory := []int{1536, 7600, 1, 1 + a.IntN(7600)}[round]               // the system keeps the rest of 8000
	minutes := []int{0, 1 + a.IntN(59), 1440, 1 + a.IntN(100_000)}[round] // 0 is unlimited
	args := []string{"-J", name, "-w", "n1", "-o", "/dev/null", fmt.Sprint("-c", cpus), fmt.Sprint("--mem=", memory), fmt.Sprint("-t", minutes), "--wrap", "sleep 600"}
	if gpus > 0 {
		args = append(args, fmt.Sprint([]string{"--gpus=", "--gres=gpu:", "--gpus-per-node="}[a.IntN(3)], gpus))
	}
	id := a.sbatch(args...)
	a.awaitState(id, "RUNNING")

	text := strings.Split(a.run("squeue", "-h", "-j", id, "-o", "%j|%C|%m|%l"), "|")
	with := a.documents("/slurm/job/"+id, "squeue", "-j", id)
	summary := a.getJob(id)
	a.agree("name", name, with("jobs/name", map[string]any{"squeue": text[0], "REST": summary.Name}))
	a.agree("CPUs", cpus, with("jobs/cpus/number", map[string]any{
		"squeue": text[1], "REST": summary.CPUs, "metrics": a.metric("/metrics/jobs", "slurm_jobs_cpus_alloc"),
	}))
	a.agree("memory", memory, with("jobs/memory_per_node/number", map[string]any{
		"squeue": a.megabytes(text[2]), "REST": summary.Memory / v1.MiB, "metrics": a.metric("/metrics/jobs", "slurm_jobs_memory_alloc"),
	}))
	a.agree("time limit", minutes, with("jobs/time_limit/number", map[string]any{"REST": summary.TimeLimit / 60}))
	a.agree("unlimited time", minutes == 0, with("jobs/time_limit/infinite", map[string]any{"squeue": text[3] == "UNLIMITED"}))

	text = strings.Split(a.run("sinfo", "-hN", "-n", "n1", "-O", "AllocMem:|,CPUsState:|,StateLong:"), "|")
	with = a.documents("/slurm/node/n1", "scontrol", "show", "node", "n1")
	node := a.getNode("n1")
	ofNode := func(name string) string { return a.metric("/metrics/nodes", "slurm_node_"+name+`{node="n1"}`) }
	a.agree("allocated memory", memory, with("nodes/alloc_memory", map[string]any{"sinfo": text[0], "REST": node.AllocatedMemory / v1.MiB, "metrics": ofNode("memory_alloc_bytes")}))
	a.agree("allocated CPUs", cpus, with("nodes/alloc_cpus", map[string]any{
		"sinfo": strings.Split(text[1], "/")[0], "REST": node.AllocatedCPUs, "metrics": ofNode("cpus_alloc"),
	}))
	a.agree("state", map[bool]string{false: "MIXED", true: "ALLOCATED"}[cpus == 8], with("nodes/state", map[string]any{
		"sinfo": strings.ToUpper(text[2]), "REST": strings.ToUpper(node.SlurmState),
	}))
	a.agree("GPUs", gpus, map[string]any{
		"REST job": summary.GPUs, "REST node": node.AllocatedGPUs, "Slurm metrics": ofNode("gpus_alloc"), "metrics": a.metric("/metrics", "muster_gpus_allocated"),
	})
	a.run("scancel", id)
	a.awaitState(id, "CANCELLED")
}

func (a agreement) node(int) {
	reason := a.oddText()
	a.run("scontrol", "update", "nodename=n4", "state=drain", "reason="+reason)
	text := strings.Split(a.run("sinfo", "-hN", "-n", "n4", "-o", "%E|%T|%c|%m"), "|")
	with := a.documents("/slurm/node/n4", "scontrol", "show", "node", "n4")
	node := a.getNode("n4")
	a.agree("reason", reason, with("nodes/reason", map[string]any{"sinfo": text[0], "REST": node.Reason}))
	a.agree("state", "drained", map[string]any{"sinfo": text[1], "REST": node.SlurmState})
	a.agree("state flags", "IDLE DRAIN", with("nodes/state", map[string]any{}))
	a.agree("drained nodes", 1, map[string]any{"metrics": a.metric("/metrics/nodes", "slurm_nodes_drained")})
	a.agree("CPUs", 8, with("nodes/cpus", map[string]any{"sinfo": text[2], "REST": node.CPUs, "metrics": a.metric("/metrics/nodes", `slurm_node_cpus{node="n4"}`)}))
	a.agree("memory", 8000, with("nodes/real_memory", map[string]any{"sinfo": text[3], "metrics": a.metric("/metrics/nodes", `slurm_node_memory_bytes{node="n4"}`)}))
	a.run("scontrol", "update", "nodename=n4", "state=resume")
}

// qos checks a QOS, which neither Muster's own REST API nor the metrics describe.
func (a agreement) qos(round int) {
	name, description := fmt.Sprint("q", round), a.oddText()
	// sacctmgr rounds 1049088M to 1.00T, as in Slurm.
	memory := []uint64{1536 << 10, 0, 1049088, a.Uint64N(1 << 40)}[round]
	jobs := []int{-1, 0, 1, a.IntN(1 << 20)}[round]
	a.run("sacctmgr", "-i", "add", "qos", name, "description="+description, fmt.Sprint("maxtrespu=mem=", memory), fmt.Sprint("maxjobspu=", jobs))
	text := strings.Split(a.run("sacctmgr", "-nP", "show", "qos", name, "format=description,maxtrespu,maxjobspu"), "|")
	with := a.documents("/slurmdb/qos/"+name, "sacctmgr", "show", "qos", name)
	a.agree("description", description, with("qos/description", map[string]any{"sacctmgr": text[0]}))
	a.agree("memory", memory, with("qos/limits/max/tres/per/user/count", map[string]any{}))
	a.agree("memory as text", "mem="+slurm.FormatSize(memory, slurm.Mega), map[string]any{"sacctmgr": text[1]})
	a.agree("unlimited jobs", jobs < 0, with("qos/limits/max/jobs/active_jobs/per/user/infinite", map[string]any{"sacctmgr": text[2] == ""}))
	if jobs >= 0 {
		a.agree("jobs", jobs, with("qos/limits/max/jobs/active_jobs/per/user/number", map[string]any{"sacctmgr": text[2]}))
	}
}
