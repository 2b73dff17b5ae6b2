package ctld

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
)

//go:embed statuspage.html
var statusHTML string

// Bounds of the page of the cluster's state: a page is shown to all who ask within
// pageAge, so that askers cost no more than one reader.
const (
	pageAge  = 5 * time.Second
	pageJobs = 200
)

// statusPage is the page of the cluster's state: what anybody may read.
type statusPage struct {
	c     *Controller
	page  *template.Template
	heads []string
	cells []format.Field[api.JobRecord]

	mu   sync.Mutex // held while the page is made: one at a time
	made time.Time
	last []byte
}

func newStatusPage(c *Controller) *statusPage {
	p := &statusPage{c: c, page: template.Must(template.New("status").Parse(statusHTML))}
	for _, letter := range []byte("iPjuTMDR") { // as squeue
		for _, f := range format.JobFields() {
			if f.Letter == letter {
				p.heads = append(p.heads, f.Head)
				p.cells = append(p.cells, f)
			}
		}
	}
	return p
}

// ServeHTTP implements http.Handler.
func (p *statusPage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	page, err := p.fresh(r.Context())
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
	h.Set("Cache-Control", "no-store")
	w.Write(page)
}

// fresh returns the page, made anew if it is too old.
func (p *statusPage) fresh(ctx context.Context) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.c.clock.Now()
	if p.last != nil && now.Sub(p.made) < pageAge {
		return p.last, nil
	}
	view, err := p.gather(ctx)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := p.page.Execute(&out, view); err != nil {
		return nil, err
	}
	p.made = now
	p.last = out.Bytes()
	return p.last, nil
}

// pageView is what the template shows.
type pageView struct {
	Cluster, Now string
	Controllers  []string
	Stale        bool
	Partitions   []partitionRow
	Nodes        []nodesRow
	Counts       []countRow
	Heads        []string
	Rows         [][]string
	Left         int
}

type partitionRow struct {
	Name, State           string
	Nodes, CPUs, UsedCPUs uint32
	GPUs, UsedGPUs        uint64
	Percent               uint32
}

type nodesRow struct {
	State, Names, Reason string
	Count                int
}

type countRow struct {
	State string
	Count int
}

// gather asks what the page shows, as nobody: what is private stays so.
func (p *statusPage) gather(ctx context.Context) (*pageView, error) {
	var nodes api.NodeList
	var jobs api.JobList
	if err := p.ask(ctx, api.MethodNodes, &api.NodeQuery{}, &nodes); err != nil {
		return nil, err
	}
	q := &api.JobQuery{Fields: api.JobAll &^ api.JobSteps, States: 1<<job.Pending | 1<<job.Running | 1<<job.Suspended, Flags: job.Completing}
	if err := p.ask(ctx, api.MethodJobs, q, &jobs); err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation(jobs.Zone)
	if err != nil {
		zone = time.UTC
	}
	times, err := slurm.NewTimeFormat("", jobs.Now.Std().In(zone))
	if err != nil {
		return nil, err
	}
	x := &format.Context{Now: jobs.Now, Times: times, Cluster: jobs.Cluster}
	v := &pageView{Cluster: nodes.Cluster, Now: jobs.Now.Std().In(zone).Format("2006-01-02 15:04:05 MST"), Heads: p.heads,
		Stale: p.c.store.Leading() == 0 && !p.c.caughtUp(), Partitions: partitionRows(&nodes), Nodes: nodeRows(&nodes)}
	for _, c := range p.c.Controllers() {
		what := c.Name
		if c.Leader {
			what += " (leads)"
		}
		v.Controllers = append(v.Controllers, what)
	}
	p.list(v, x, jobs.Jobs)
	return v, nil
}

// ask runs one of the calls that read in this controller.
func (p *statusPage) ask(ctx context.Context, method string, q, into wire.Message) error {
	r := &service.Request{Call: api.Call{Method: method, Body: wire.Encode(nil, q)}, Caller: api.Caller{UID: nobody, GID: nobody, User: "nobody"}}
	r.Send = func(chunk []byte) error { return wire.Decode(chunk, into) }
	return p.c.methods[method].Handle(ctx, p.c, r)
}

// list counts the jobs and shows the first of them: those that run, then those that wait
// by their priority.
func (p *statusPage) list(v *pageView, x *format.Context, jobs []api.JobRecord) {
	counts := map[string]int{}
	for i := range jobs {
		counts[strings.ToLower(job.Word(jobs[i].State, jobs[i].Flags, false))]++
	}
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		v.Counts = append(v.Counts, countRow{state, counts[state]})
	}
	slices.SortStableFunc(jobs, func(a, b api.JobRecord) int {
		waits := func(r *api.JobRecord) int { return map[bool]int{true: 1}[r.State == job.Pending] }
		return cmp.Or(cmp.Compare(waits(&a), waits(&b)), cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.ID, b.ID))
	})
	for i := range jobs[:min(len(jobs), pageJobs)] {
		row := make([]string, len(p.cells))
		for k, f := range p.cells {
			row[k] = string(f.Text(nil, x, &jobs[i]))
		}
		v.Rows = append(v.Rows, row)
	}
	v.Left = len(jobs) - len(v.Rows)
}

func partitionRows(list *api.NodeList) []partitionRow {
	byName := make(map[string]*api.NodeRecord, len(list.Nodes))
	for i := range list.Nodes {
		byName[list.Nodes[i].Name] = &list.Nodes[i]
	}
	var out []partitionRow
	for i := range list.Partitions {
		part := &list.Partitions[i]
		row := partitionRow{Name: part.Name, State: part.State}
		for _, name := range part.NodeNames {
			n := byName[name]
			if n == nil {
				continue
			}
			row.Nodes++
			row.CPUs += n.Shape.CPUs
			row.UsedCPUs += n.Used.CPUs
			row.GPUs += gres.Spec(n.Gres).Count("gpu")
			row.UsedGPUs += gres.Spec(n.GresUsed.Counts).Count("gpu")
		}
		row.Percent = 100 * row.UsedCPUs / max(row.CPUs, 1)
		out = append(out, row)
	}
	return out
}

// nodeRows puts nodes of one state and reason together.
func nodeRows(list *api.NodeList) []nodesRow {
	names := map[[2]string][]string{}
	for i := range list.Nodes {
		n := &list.Nodes[i]
		key := [2]string{format.NodeState(n.Base, n.Flags, false), n.Reason}
		names[key] = append(names[key], n.Name)
	}
	keys := slices.SortedFunc(maps.Keys(names), func(a, b [2]string) int {
		return cmp.Or(cmp.Compare(len(names[b]), len(names[a])), cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	})
	var out []nodesRow
	for _, k := range keys {
		hostlist.Sort(names[k])
		out = append(out, nodesRow{State: k[0], Reason: k[1], Names: hostlist.Compress(names[k]), Count: len(names[k])})
	}
	return out
}
