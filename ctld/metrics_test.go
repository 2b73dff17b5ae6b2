package ctld

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/state"
)

const metricsPage = "../docs/reference/metrics.md"

// scrape returns the concatenated responses of all of a controller's metrics endpoints.
func scrape(t testing.TB, c *runningController) string {
	t.Helper()
	web := c.webHandler()
	var all strings.Builder
	for _, endpoint := range c.exporter().Endpoints() {
		code, body := httpGet(t, web, endpoint.Path)
		if code != http.StatusOK {
			t.Fatalf("%s: %d %s", endpoint.Path, code, body)
		}
		all.WriteString(body)
	}
	return all.String()
}

// waitForSeries waits until every running controller serves each of the given lines.
func (tc *testCluster) waitForSeries(lines ...string) {
	tc.t.Helper()
	for name, c := range tc.running {
		served := ""
		for _, line := range lines {
			tc.waitFor(name+" serves "+line, func() bool {
				if strings.Contains(served, "\n"+line+"\n") {
					return true
				}
				served = scrape(tc.t, c)
				return false
			})
		}
	}
}

// Followers report the same cluster as the leader, and keep counting after a failover.
func TestMetrics_SameOnAllControllers(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	n1 := tc.connectNode("n1", followers[0].cfg.Name)
	n1.ackConfig(tc)
	id, _ := tc.submit(1, leader.cfg.Name)
	r, q := newSubmit(2)
	q.Jobs[0].Array = "1-5"
	q.Jobs[0].Hold = true
	if _, end := call(t, tc.client(identity.Login, "login", leader.cfg.Name), alice, r, q); end.Err != nil {
		t.Fatal(end.Err)
	}
	tc.waitForSeries(
		`muster_jobs{state="running"} 1`,
		`muster_partition_jobs{partition="debug",state="pending"} 5`,
		`muster_pending_jobs{partition="debug",reason="JobHeldUser"} 5`,
		`muster_longest_wait_seconds{partition="debug"} 0`,
		`muster_jobs_submitted_total 6`,
		`muster_jobs_started_total 1`,
		`muster_job_wait_seconds_count{partition="debug"} 1`,
		`muster_nodes{state="mixed"} 1`,
		`muster_node_unavailable{node="n2",state="unknown"} 1`,
		`muster_cpus{state="allocated"} 1`,
		`muster_cpus{state="free"} 7`,
		`muster_cpus{state="unavailable"} 8`,
		`muster_raft_members 3`,
		`muster_raft_voters 3`,
		`slurm_jobs 6`,
		`slurm_jobs_hold 5`,
		`slurm_jobs_memory_alloc 10`,
		`slurm_nodes_mixed 1`,
		`slurm_node_cpus_idle{node="n1"} 7`,
		`slurm_partition_nodes{partition="debug"} 2`,
		`slurm_partition_jobs_running{partition="debug"} 1`,
		`slurm_user_jobs_pending{username="alice"} 5`,
		`slurm_sdiag_jobs_started 1`, // only the leader counts this
	)

	reason := "test"
	leader.taskEnv().Propose(t.Context(), "test", &state.UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
	tc.waitForSeries(`muster_nodes{state="draining"} 1`, `muster_cpus{state="free"} 0`, `slurm_nodes_draining 1`, `slurm_nodes_drained 0`)

	n1.finish(tc, id, 3)
	tc.waitForSeries(`muster_jobs_finished_total{state="failed"} 1`, `muster_nodes{state="drained"} 1`, `slurm_nodes_drained 1`)

	tc.stop(leader.cfg.Name)
	next, _ := tc.waitLeader()
	tc.submit(3, next.cfg.Name)
	tc.waitForSeries(`muster_jobs_submitted_total 7`, `muster_jobs_started_total 1`)
}

func TestMetrics_PrivateData(t *testing.T) {
	t.Parallel()
	const (
		user    = `username="alice"`
		account = `account="`
		node    = `node="n1"`
		part    = `partition="debug"`
	)
	for _, c := range []struct {
		policy string
		hidden []string
	}{
		{`private_data = ["jobs"]`, []string{user, account}},
		{`private_data = ["users", "nodes"]`, []string{user, node}},
		{`private_data = ["accounts", "partitions"]`, []string{account, part}},
		{"private_data = ['jobs', 'nodes']\n[web]\nhttp_ignore_private_data = true", nil},
	} {
		t.Run(c.policy, func(t *testing.T) {
			t.Parallel()
			tc := newTestCluster(t, 1)
			tc.appendConfig("[policy]\n" + c.policy + "\n")
			tc.start("c1")
			leader, _ := tc.waitLeader()
			tc.submit(1, "c1")
			served := scrape(t, leader)
			for _, label := range []string{user, account, node, part} {
				if got, want := strings.Contains(served, label), !slices.Contains(c.hidden, label); got != want {
					t.Errorf("%s is served: got %t, want %t", label, got, want)
				}
			}
			if !strings.Contains(served, "\nslurm_jobs_pending 1\n") {
				t.Error("the cluster's totals are missing")
			}
			web := leader.webHandler()
			code, _ := httpGet(t, web, "/sd/nodes")
			if (code == http.StatusForbidden) != slices.Contains(c.hidden, node) {
				t.Errorf("/sd/nodes: got status %d", code)
			}
			_, remote := httpGetFrom(t, web, "192.0.2.1:1", "/metrics/nodes")
			if got, want := strings.Contains(remote, node), !strings.Contains(c.policy, "nodes"); got != want {
				t.Errorf("an untrusted client sees the nodes: got %t, want %t", got, want)
			}
		})
	}
}

func TestWeb_ServiceDiscovery(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	leader.taskEnv().Propose(t.Context(), "test", &state.NodeRegister{
		Name: "n2", BootID: "boot", Address: []string{"n2", "2001:db8::2"}, MetricsPort: 6821,
	})
	for path, want := range map[string]string{
		"/sd/controllers": "[{[127.0.0.1:6820] map[cluster:test instance:c1]}]",
		"/sd/nodes":       "[{[[2001:db8::2]:6821] map[cluster:test instance:n2]}]",
	} {
		_, body := httpGet(t, leader.webHandler(), path)
		var groups []struct {
			Targets []string
			Labels  map[string]string
		}
		if err := json.Unmarshal([]byte(body), &groups); err != nil || fmt.Sprint(groups) != want {
			t.Errorf("%s: got %s (%v), want %s", path, body, err, want)
		}
	}
}

// docSection returns the text under a second-level heading of the metrics reference.
func docSection(t *testing.T, heading string) string {
	t.Helper()
	page, err := os.ReadFile(metricsPage)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", metricsPage, heading)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

// servedFamilies returns the type of each family with the given prefix that c serves, by its name
// and labels, as in "muster_jobs{state}". A family without series has no labels.
func servedFamilies(t *testing.T, c *runningController, prefix string) map[string]string {
	t.Helper()
	served := map[string]string{}
	for _, endpoint := range c.exporter().Endpoints() {
		families, err := endpoint.Gather(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			name := f.GetName()
			if len(f.Metric) > 0 && len(f.Metric[0].Label) > 0 {
				var labels []string
				for _, l := range f.Metric[0].Label {
					labels = append(labels, l.GetName())
				}
				name += "{" + strings.Join(labels, ",") + "}"
			}
			if strings.HasPrefix(name, prefix) {
				served[name] = strings.ToLower(f.GetType().String())
			}
		}
	}
	return served
}

func TestMetrics_MatchDocumentation(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	tc.submit(1, "c1")
	leader.metrics.ObserveDamage("file")
	leader.metrics.CountTaskError("repairs")
	tc.waitForSeries(`muster_call_seconds_count{method="job.submit"} 1`)

	t.Run("muster", func(t *testing.T) {
		served := servedFamilies(t, leader, "muster_")
		row := regexp.MustCompile("(?m)^\\| `(muster_\\w+)(\\{.*?\\})?` \\| (\\w+) \\|")
		for _, m := range row.FindAllStringSubmatch(docSection(t, "Controller metrics"), -1) {
			name, labels, kind := m[1], m[2], m[3]
			if served[name+labels] != kind && served[name] != kind {
				t.Errorf("the %s %s%s is documented, but not served", kind, name, labels)
			}
			delete(served, name+labels)
			delete(served, name)
		}
		for name, kind := range served {
			t.Errorf("the %s %s is served, but not documented", kind, name)
		}
	})

	t.Run("slurm", func(t *testing.T) {
		served := servedFamilies(t, leader, "slurm_")
		_, table, _ := strings.Cut(docSection(t, "Slurm's metrics"), "| Omitted |")
		omitted := regexp.MustCompile("`(slurm_[\\w*]+)`").FindAllStringSubmatch(table, -1)
		slurm, err := os.ReadFile("testdata/slurm-metrics.txt")
		if err != nil {
			t.Fatal(err)
		}
		for _, family := range regexp.MustCompile(`(?m)^slurm_.*$`).FindAllString(string(slurm), -1) {
			name, _, _ := strings.Cut(family, "{")
			isOmitted := slices.ContainsFunc(omitted, func(pattern []string) bool {
				matches, _ := path.Match(pattern[1], name)
				return matches
			})
			if isServed := served[family] == "gauge"; isServed == isOmitted {
				t.Errorf("%s: served: %t, documented as omitted: %t", family, isServed, isOmitted)
			}
			delete(served, family)
		}
		for name := range served {
			t.Errorf("%s is served, but Slurm has no such metric", name)
		}
	})
}

func TestExpiries_ReachMetricsAndDoctor(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	tc.connectNode("n1", "c1").ackConfig(tc)
	if list := leader.listExpiries(); !slices.ContainsFunc(list, func(e api.Expiry) bool { return e.Host == "n1" }) {
		t.Errorf("the node's certificate is not in %+v", list)
	}

	validity := api.Validity{From: leader.Now().Add(-1000 * time.Hour), Until: leader.Now().Add(time.Hour)}
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	_, err := tc.client(identity.Login, "login", "c1").Call(ctx, &pb.CallRequest{
		Call:   wire.Encode(nil, api.MethodWatchRoutes.NewCall(&api.RouteRequest{Certificate: validity})),
		Caller: wire.Encode(nil, &api.Caller{User: "root", Group: "root", Host: "login", Sender: api.SenderGateway}),
	})
	if err != nil {
		t.Fatal(err)
	}
	tc.waitForSeries(
		`muster_credentials_expiring{kind="gateway-certificate"} 1`,
		`muster_credentials_expiring{kind="host-certificate"} 0`,
		`muster_credentials_expiring{kind="ca-certificate"} 0`)
	report, err := leader.CheckController(ctx, "", &api.HostCheck{})
	want := []api.Expiry{{Kind: api.ExpiryGateway, Host: "login", Validity: validity}}
	if err != nil || !slices.Equal(report.Expiries, want) {
		t.Errorf("got %+v and error %v, want the expiries %+v", report, err, want)
	}
	disconnect()
	tc.waitFor("the gateway is forgotten", func() bool { return !slices.Contains(leader.listExpiries(), want[0]) })
}
