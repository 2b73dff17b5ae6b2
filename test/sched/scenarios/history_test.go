package scenarios

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/report"
	"muster/api/viewrpc"
	"muster/conf"
	"muster/ctld/history"
	"muster/ctld/http/httprpc"
	"muster/ctld/http/rest/slurmrest"
	"muster/ctld/read/metrics"
	"muster/ctld/service"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
)

// historyConfig takes the path of the completion file. A GPU costs a cent per second.
const historyConfig = `
name = "c"
[[controller]]
name = "c1"
addresses = ["127.0.0.1"]
[policy]
def_mem_per_cpu = 512
preempt = "partition_prio"
resize_interval = "0s"
prices = ["gres/gpu=36"]
completion_file = %q
[[node]]
names = "n[1-4]"
cpus = 2
memory = 4096
gres = ["gpu:1"]
[[partition]]
name = "low"
nodes = "n[1-4]"
default = true
max_time = "9-0"
tres_billing_weights = ["cpu=1", "gres/gpu=10"]
[[partition]]
name = "high"
nodes = "n[1-4]"
priority_tier = 2
tres_billing_weights = ["cpu=1", "gres/gpu=10"]
`

// Every output agrees with a tally of random lives, and stays the same when the accounts and the configuration change.
func TestHistory_AgreesWithATally(t *testing.T) {
	t.Chdir(t.TempDir()) // scontrol writes scripts when it shrinks a job
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			completions := filepath.Join(t.TempDir(), "completions")
			config := fmt.Sprintf(historyConfig, completions)
			l := newLives(t, config, seed)
			kinds := []func(){l.plainJob, l.plainJob, l.plainJob, l.recoveringJob, l.waitingJob, l.elasticJob, l.array, l.heterogeneousJob, l.stagingJob, l.cronEntry}
			for _, i := range l.random.Perm(len(kinds)) {
				kinds[i]()
			}
			l.pass()
			recorder := l.writeLedger(completions)
			l.checkCompletions(completions)
			l.checkCounters(recorder)
			l.checkOutputs()
			everything := l.output("sacct -aDP -S 2027-01-01 -o ALL")

			l.reconfigure(config)
			l.do("sacctmgr -i delete account p1")
			l.checkOutputs()
			l.do("sacctmgr -i modify account p2 set parent=solo") // which Slurm's sreport follows
			moved := l.sreport()
			l.do("sacctmgr -i delete account p2")
			l.checkLines("sreport after a deletion", l.sreport(), moved)
			l.checkReports()
			l.checkLines("all fields of sacct", strings.Split(l.output("sacct -aDP -S 2027-01-01 -o ALL"), "\n"), strings.Split(everything, "\n"))
		})
	}
}

// A job keeps its terms for its later sizes, and its steps keep their nodes.
func TestHistory_RunningJobKeepsItsTerms(t *testing.T) {
	t.Chdir(t.TempDir())
	completions := filepath.Join(t.TempDir(), "completions")
	config := fmt.Sprintf(historyConfig, completions)
	l := newLives(t, config, 0)
	s := l.submit(2, "")
	second := l.job(s).Alloc.Nodes[1]
	l.cluster.controller.commit(&state.StepCreate{Job: s.id, Step: job.Step{Nodes: []job.NodeID{second.Node}, Parts: []job.StepPart{{}}, Tasks: 1}}, &state.StepEnd{Job: s.id})
	l.reconfigure(config)
	l.pass()
	l.do("scontrol update job %d NumNodes=1", s.id)
	l.record(s, "RESIZING")
	s.workers--
	l.complete(s)
	l.writeLedger(completions)
	l.checkOutputs()
	l.checkLines("the step", strings.Fields(l.output("sacct -nP -j %d.0 -o NodeList", s.id)), []string{second.Name})
}

// reconfigure changes the defaults, weights and prices of historyConfig.
func (l *lives) reconfigure(config string) {
	changes := strings.NewReplacer("512", "2000", "gpu=36", "gpu=99", "gpu=10", "gpu=50", "9-0", "1-0", "default = true", "default = true\noversubscribe = \"EXCLUSIVE\"")
	file, err := conf.ParseNext("cluster.toml", []byte(changes.Replace(config)), l.cluster.controller.Snapshot().Cluster())
	l.must(err)
	l.cluster.controller.MustApply(l.t, &state.Configure{Cluster: file.Cluster})
}

func newLives(t *testing.T, config string, seed uint64) *lives {
	l := &lives{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	c, err := newController(t, config, variant{})
	l.must(err)
	host, cleanUp, err := newLoginHost(c)
	l.must(err)
	t.Cleanup(cleanUp)
	l.cluster = &cluster{controller: c}
	l.host = host
	l.do("sacctmgr -i add account dept,solo")
	l.do("sacctmgr -i add account p1,p2 parent=dept")
	l.do("sacctmgr -i add user root account=p1,p2,solo")
	return l
}

// ledgerCore is a history.Core whose state does not change while the ledger is written.
type ledgerCore struct{ snap *state.Snapshot }

func (c ledgerCore) Snapshot() *state.Snapshot               { return c.snap }
func (c ledgerCore) Changed(*state.Snapshot) <-chan struct{} { return nil }
func (c ledgerCore) Now() job.Time                           { return c.snap.Now() }

// writeLedger writes the history and the completion file, and purges the jobs from the state.
func (l *lives) writeLedger(completions string) *metrics.Recorder {
	c := l.cluster.controller
	log := slog.New(slog.DiscardHandler)
	recorder := metrics.New(panics.NewGuard(log), 0)
	ledger, err := history.Open(history.Config{Data: l.t.TempDir(), Core: ledgerCore{c.Snapshot()}, Clock: clock.System{}, Log: log, OnRecord: recorder.ObserveRecord})
	l.must(err)
	l.t.Cleanup(func() { ledger.Close() })
	ctx, stop := context.WithTimeout(l.t.Context(), time.Minute)
	var running sync.WaitGroup
	running.Go(func() { err = ledger.Run(ctx) })
	for _, err := os.Stat(completions); err != nil && ctx.Err() == nil; _, err = os.Stat(completions) {
		time.Sleep(time.Millisecond)
	}
	stop()
	running.Wait()
	l.must(err)
	c.ledger = ledger
	c.commit(&state.AckOutbox{Through: ledger.Last()}, &state.Purge{Jobs: slices.Sorted(maps.Keys(l.byJob()))})
	return recorder
}

func (l *lives) byJob() map[job.ID][]stretch {
	jobs := map[job.ID][]stretch{}
	for _, s := range l.tally {
		jobs[s.id] = append(jobs[s.id], s)
	}
	return jobs
}

func (l *lives) checkOutputs() {
	l.checkSacct()
	l.checkDocument("sacct --json", l.output("sacct -aD -S 2027-01-01 --json"))
	response := httptest.NewRecorder()
	request := httptest.NewRequestWithContext(httprpc.NewContext(l.t.Context(), l.client()), "GET", "/slurmdb/v0.0.44/jobs", nil)
	slurmrest.NewHandler(func() string { return "c" }).ServeHTTP(response, request)
	l.checkDocument("REST", response.Body.String())
	for id, stretches := range l.byJob() {
		l.checkSeff(id, stretches)
		l.checkJobPage(id, stretches)
	}
	l.checkSreport()
	l.checkReports()
}

func (l *lives) client() *httprpc.Client {
	transport := func(_ context.Context, caller api.Caller, call *api.Call, onChunk func([]byte) error) (*api.End, error) {
		return &api.End{}, l.host.handle(&service.Request{Caller: caller, Call: *call, Send: onChunk})
	}
	return &httprpc.Client{Caller: api.Caller{Authority: api.AuthorityLogin, User: "root"}, Transport: transport}
}

func line(values ...any) string {
	return strings.ReplaceAll(strings.TrimSpace(fmt.Sprintln(values...)), " ", "|")
}

// checkLines compares lines in any order.
func (l *lives) checkLines(what string, got, want []string) {
	l.t.Helper()
	for _, w := range want {
		if at := slices.Index(got, w); at >= 0 {
			got = slices.Delete(got, at, at+1)
		} else {
			l.t.Errorf("%s lacks %s", what, w)
		}
	}
	for _, g := range got {
		l.t.Errorf("%s has   %s", what, g)
	}
}

// checkRecords compares lines that begin with a state and a run time. The tally lacks the instant between the use of a
// spare and the arrival of the next.
func (l *lives) checkRecords(what string, got []string, format func(*stretch) string) {
	l.t.Helper()
	var want []string
	for _, s := range l.tally {
		want = append(want, line(s.state, s.elapsed(), s.id, s.account, s.restarts, s.suspended, s.workers, format(&s)))
	}
	l.checkLines(what, slices.DeleteFunc(got, func(g string) bool { return strings.HasPrefix(g, "RESIZING|0|") }), want)
}

func clockTime(seconds int64) string {
	return strings.TrimPrefix(fmt.Sprintf("%d-%02d:%02d:%02d", seconds/86400, seconds/3600%24, seconds/60%60, seconds%60), "0-")
}

func (l *lives) checkSacct() {
	var got []string
	fields := "State,ElapsedRaw,JobIDRaw,Account,Restarts,Suspended,AllocNodes,Start,End,ExitCode,CPUTimeRAW,AllocTRES,ReqTRES"
	for row := range strings.SplitSeq(l.output("sacct -aDXnP -S 2027-01-01 -o %s", fields), "\n") {
		cells := strings.Split(strings.Replace(row, "CANCELLED by 0", "CANCELLED", 1), "|")
		var h, m, s int
		_, err := fmt.Sscanf(cells[5], "%d:%d:%d", &h, &m, &s)
		l.must(err)
		cells[5] = fmt.Sprint(h*3600 + m*60 + s)
		got = append(got, strings.Join(cells, "|"))
	}
	date := func(seconds int64) string { return time.Unix(seconds, 0).UTC().Format("2006-01-02T15:04:05") }
	tres := func(n int64) string {
		return fmt.Sprintf("billing=%d,cpu=%d,gres/gpu=%d,mem=%dG,node=%d", n*billingPerNode, n*cpusPerNode, n, n, n)
	}
	l.checkRecords("sacct", got, func(s *stretch) string {
		return line(date(s.start), date(s.end), fmt.Sprint(s.exit, ":0"), s.elapsed()*s.nodes()*cpusPerNode, tres(s.nodes()), tres(s.requested))
	})
}

func (l *lives) checkDocument(what, text string) {
	type tres struct{ Count int64 }
	var document struct {
		Jobs []struct {
			ID       int `json:"job_id"`
			Restarts int `json:"restart_cnt"`
			Nodes    int `json:"allocation_nodes"`
			Account  string
			State    struct{ Current []string }
			TRES     struct{ Allocated, Requested []tres }
			Time     struct {
				Elapsed, Suspended, Start, End int64
				Total                          struct{ Seconds int64 }
			}
		}
	}
	l.must(json.Unmarshal([]byte(text), &document))
	var got []string
	for _, j := range document.Jobs {
		state := strings.TrimPrefix(strings.Join(j.State.Current, ","), "PENDING,")
		got = append(got, line(state, j.Time.Elapsed, j.ID, j.Account, j.Restarts, j.Time.Suspended, j.Nodes,
			j.Time.Start, j.Time.End, j.Time.Total.Seconds, j.TRES.Allocated, j.TRES.Requested))
	}
	counts := func(n int64) []tres {
		return []tres{{n * cpusPerNode}, {n * memoryPerNode}, {n}, {n * billingPerNode}, {n}}
	}
	l.checkRecords(what, got, func(s *stretch) string {
		const energyAt = 2
		return line(s.start, s.end, s.usedSeconds, slices.Insert(counts(s.nodes()), energyAt, tres{}), counts(s.requested))
	})
}

func (l *lives) checkCompletions(path string) {
	text, err := os.ReadFile(path)
	l.must(err)
	var got []string
	for record := range strings.Lines(string(text)) {
		var values map[string]json.RawMessage
		l.must(json.Unmarshal([]byte(record), &values))
		var cells []string
		for key := range strings.FieldsSeq("outcome elapsed job_id account restart_cnt suspended node_cnt state final start end exit_code cpus memory_mb billing cpu_seconds max_rss_kb") {
			cells = append(cells, strings.Trim(string(values[key]), `"`))
		}
		got = append(got, strings.Join(cells, "|"))
	}
	l.checkRecords("the completion file", got, func(s *stretch) string {
		n := s.nodes()
		return line(strings.Replace(s.state, "REQUEUED", "PENDING", 1), s.isFinal, s.start, s.end, s.exit,
			n*cpusPerNode, n*memoryPerNode, n*billingPerNode, s.usedSeconds, s.usedMB<<10)
	})
}

func (l *lives) checkCounters(recorder *metrics.Recorder) {
	counts := map[string]int{}
	for _, s := range l.tally {
		counts[s.state]++
	}
	c := recorder.Counters()
	l.checkLines("sdiag", []string{line(c.Completed, c.Cancelled, c.Failed)}, []string{line(counts["COMPLETED"], counts["CANCELLED"], counts["FAILED"])})
}

func (l *lives) checkSeff(id job.ID, stretches []stretch) {
	last := stretches[len(stretches)-1]
	var wall, used, measured int64
	var memory float64
	for _, s := range stretches {
		if s.allocation != last.allocation {
			continue
		}
		wall += s.elapsed()
		if s.usedSeconds > 0 {
			used += s.usedSeconds
			measured += s.attemptNodeSeconds * cpusPerNode
			memory = max(memory, 100*float64(s.usedMB)/float64(s.attemptMax*memoryPerNode))
		}
	}
	ratios := []string{"CPU Efficiency: not measured", "Memory Efficiency: not measured"}
	if measured > 0 {
		ratios[0] = fmt.Sprintf("CPU Efficiency: %.2f%% of %s ", 100*float64(used)/float64(measured), clockTime(measured))
		ratios[1] = fmt.Sprintf("Memory Efficiency: %.2f%% ", memory)
	}
	text := l.output("seff %d", id)
	for _, want := range append(ratios, "State: "+last.state, "Wall-clock time: "+clockTime(wall), "CPU Utilized: "+clockTime(used)) {
		if !strings.Contains(text, want) {
			l.t.Errorf("seff %d lacks %q:\n%s", id, want, text)
		}
	}
}

func (l *lives) checkJobPage(id job.ID, stretches []stretch) {
	page, err := httprpc.View(l.t.Context(), l.client(), viewrpc.MethodJob, &viewrpc.JobQuery{ID: id.String()})
	l.must(err)
	if page.Array != nil {
		return
	}
	var got []string
	for _, a := range page.Attempts {
		got = append(got, line(a.Number, a.State, convert.StateTime(a.StartTime).Unix(), convert.StateTime(a.EndTime).Unix()))
	}
	starts := map[int64]int64{}
	want := map[int64]string{}
	for _, s := range stretches {
		starts[s.restarts] = cmp.Or(starts[s.restarts], s.start)
		want[s.restarts] = line(s.restarts+1, s.state, starts[s.restarts], s.end)
	}
	l.checkLines(fmt.Sprint("the page of job ", id), got, slices.Collect(maps.Values(want)))
}

// totals sums up the stretches of an account. The integers without a unit are node-seconds.
type totals struct{ jobs, failed, held, ran, measured, memoryMeasured, usedSeconds, usedMBSeconds int64 }

func (l *lives) byAccount() map[string]totals {
	sums := map[string]totals{}
	for _, s := range l.tally {
		for _, account := range map[string][]string{"p1": {"p1", "dept"}, "p2": {"p2", "dept"}, "solo": {"solo"}}[s.account] {
			sum := sums[account]
			sum.held += (s.end - s.start) * s.nodes()
			sum.ran += s.elapsed() * s.nodes()
			if s.isFinal {
				sum.jobs++
			}
			if s.isFinal && s.state != "COMPLETED" {
				sum.failed++
			}
			if s.usedSeconds > 0 {
				sum.usedSeconds += s.usedSeconds
				sum.measured += s.attemptNodeSeconds
				sum.usedMBSeconds += s.usedMB * s.attemptSeconds
				sum.memoryMeasured += s.attemptMax * s.attemptSeconds
			}
			sums[account] = sum
		}
	}
	return sums
}

func (l *lives) sreport() []string {
	return strings.Fields(l.output("sreport -nP -t seconds cluster AccountUtilizationByUser start=2027-01-01 end=2027-02-01 format=Account,Login,Used"))
}

func (l *lives) checkSreport() {
	got := l.sreport()
	var want []string
	for account, sum := range l.byAccount() {
		want = append(want, line(account, "", sum.ran*cpusPerNode))
	}
	l.checkLines("sreport", slices.DeleteFunc(got, func(row string) bool { return strings.Contains(row, "root") }), want)
}

func (l *lives) checkReports() {
	source := report.Source{Usage: func(m api.Method[*api.UsageQuery, *api.UsageReply], q *api.UsageQuery, reply *api.UsageReply) error {
		return httprpc.Invoke(l.t.Context(), l.client(), m, q, reply)
	}}
	hours := func(seconds int64) string { return fmt.Sprintf("%.2f", float64(seconds)/3600) }
	percent := func(part, whole int64) string {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", 100*float64(part)/float64(whole)), "NaN")
	}
	for name, cells := range map[string]func(totals) []any{
		"usage": func(s totals) []any {
			return []any{hours(s.ran * cpusPerNode), hours(s.held), hours(s.held), hours(s.held * billingPerNode), hours(s.held)}
		},
		"chargeback": func(s totals) []any { return []any{fmt.Sprintf("%d.%02d", s.held/100, s.held%100)} },
		"efficiency": func(s totals) []any {
			if s.measured == 0 {
				return []any{s.jobs, s.failed, hours(s.ran * cpusPerNode), "", "", hours(s.ran), "", "", hours(s.held)}
			}
			return []any{s.jobs, s.failed, hours(s.ran * cpusPerNode), hours(s.usedSeconds), percent(s.usedSeconds, s.measured*cpusPerNode),
				hours(s.ran), fmt.Sprintf("%.2f", float64(s.usedMBSeconds)/3600/1024), percent(s.usedMBSeconds, s.memoryMeasured*memoryPerNode), hours(s.held)}
		},
	} {
		r, err := report.Fetch(source, name, "2027-01", report.Layout{}, false, time.Unix(l.now(), 0))
		l.must(err)
		var got, want []string
		for _, row := range r.Rows {
			if row[1] == "(all)" {
				got = append(got, strings.Join(row[:2+len(cells(totals{}))], "|"))
			}
		}
		for account, sum := range l.byAccount() {
			want = append(want, line(account, "(all)", line(cells(sum)...)))
		}
		l.checkLines("report "+name, got, want)
	}
}
