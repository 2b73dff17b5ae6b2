package scenarios

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
	"muster/internal/hostlist"
)

// checkLive compares all outputs for an active job with the tally. Of its workers, vacant have failed and await a replacement.
func (l *lives) checkLive(s *stretch, vacant int64) {
	l.t.Helper()
	listed, charged := s.workers-vacant, s.nodes()
	cpus, memory := listed*cpusPerNode, listed*memoryPerNode
	tres := fmt.Sprintf("cpu=%d,mem=%dG,node=%d,billing=%d,gres/gpu=%d", charged*cpusPerNode, charged, charged, charged*billingPerNode, charged)
	nodes := l.output("squeue -h -j %d -o %%N", s.id)
	check := func(what, got string, want ...any) {
		l.t.Helper()
		l.checkLines(fmt.Sprintf("%s of job %d", what, s.id), []string{got}, []string{line(want...)})
	}
	names, err := hostlist.Expand(nodes)
	l.must(err)
	check("the node list", line(len(names)), listed)
	check("squeue", l.output("squeue -h -j %d -o %%D|%%C", s.id), listed, cpus)

	shown := l.output("scontrol -d show job %d", s.id)
	field := func(name string) string {
		return regexp.MustCompile(`\s` + name + `=(\S*)`).FindStringSubmatch(shown)[1]
	}
	check("scontrol", line(field("NodeList"), field("NumNodes"), field("NumCPUs"), field("JOB_GRES"), field("AllocTRES")),
		nodes, listed, cpus, fmt.Sprint("gpu:", listed), tres)

	check("sacct", lastLine(l.output("sacct -XnP -j %d -o NodeList,NNodes,AllocCPUS,ElapsedRaw", s.id)),
		nodes, listed, charged*cpusPerNode, l.now()-s.start-s.suspended)

	j := l.slurmDocument(s)
	var entries []string
	for _, n := range j.Resources.Nodes.Allocation {
		entries = append(entries, n.Name)
	}
	l.checkLines("the entries of job_resources", entries, names)
	check("squeue --json", line(j.Nodes, j.Resources.Nodes.List, j.Count.Number, j.Resources.Nodes.Count, len(j.GRES), j.CPUs.Number, j.Resources.CPUs, j.TRES, j.Billing.Number),
		nodes, nodes, listed, listed, listed, cpus, cpus, tres, charged*billingPerNode)

	page, err := httprpc.View(l.t.Context(), l.client(), viewrpc.MethodJob, &viewrpc.JobQuery{ID: s.id.String()})
	l.must(err)
	p := &page.JobSummary
	check("/api/v1", line(p.Nodes, p.NodeCount, p.CPUs, p.GPUs, p.Memory/v1.MiB, clockTime(int64(p.Elapsed))), nodes, listed, cpus, listed, memory, field("RunTime"))

	var top api.TopReply
	l.must(httprpc.Invoke(l.t.Context(), l.client(), api.MethodTop, &api.TopQuery{Jobs: []api.JobRef{{ID: s.id}}}, &top))
	check("muster top", line(top.Jobs[0].Nodes, top.Jobs[0].CPUs, top.Jobs[0].GPUs, top.Jobs[0].MemoryMB), listed, cpus, listed, memory)
}

// slurmJob holds the fields of Slurm's JSON that describe a job's size.
type slurmJob struct {
	Nodes     string
	Count     struct{ Number int }     `json:"node_count"`
	CPUs      struct{ Number int }     `json:"cpus"`
	Billing   struct{ Number float64 } `json:"billable_tres"`
	TRES      string                   `json:"tres_alloc_str"`
	GRES      []string                 `json:"gres_detail"`
	Resources struct {
		CPUs  int
		Nodes struct {
			List       string
			Count      int
			Allocation []struct{ Name string }
		}
	} `json:"job_resources"`
}

func (l *lives) slurmDocument(s *stretch) slurmJob {
	var document struct{ Jobs []slurmJob }
	l.must(json.Unmarshal([]byte(l.output("squeue --json -j %d", s.id)), &document))
	return document.Jobs[0]
}

// lastLine returns the latest record that sacct has printed.
func lastLine(text string) string { return text[strings.LastIndexByte(text, '\n')+1:] }

func TestHistory_JobWithoutWorkingNodesCountsNone(t *testing.T) {
	l := newLives(t, fmt.Sprintf(historyConfig, t.TempDir()+"/completions"), 0)
	s := l.submit(4, "--spare-wait=10m --on-node-fail=restart-job")
	l.do("scontrol update node=n[1-4] state=down reason=test")
	got := line(l.output("squeue -h -j %d -o %%T|%%D", s.id), l.output("sacct -XnP -j %d -o NNodes", s.id))
	l.checkLines("the node counts", []string{got}, []string{"RUNNING|0|0"})
}
