//go:build full

package monitoring

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/conf"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

const (
	shippedDir = "../../../docs/monitoring"
	timeout    = 90 * time.Second
)

func requirePrograms(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("requires %s; run test/packages.sh", name)
		}
	}
}

func TestRules(t *testing.T) {
	requirePrograms(t, "promtool")
	for _, args := range [][]string{{"check", "config", "prometheus.yml"}, {"test", "rules", "rules_test.yml"}} {
		cmd := exec.Command("promtool", args...)
		cmd.Dir = shippedDir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	tests := readShipped(t, "rules_test.yml")
	for _, m := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(readShipped(t, "rules.yml"), -1) {
		if !strings.Contains(tests, "alertname: "+m[1]+"\n") {
			t.Errorf("%s has no test", m[1])
		}
	}
}

func TestPrometheus(t *testing.T) {
	requirePrograms(t, "prometheus", "promtool", "prometheus-alertmanager")
	c := cluster.Up(t, "--nodes", "2", "--cpus", "2", "--gres", "gpu:h100:2")
	hook := newWebhook(t)
	prometheus := startPrometheus(t, c, startAlertmanager(t, hook.url))

	// Three controllers, two nodes, and Slurm's five endpoints.
	prometheus.waitForData(t, "count(up) == 10 and sum(up) == 10")
	c.MustRun(c.Dir, "srun", "true")
	c.MustRun(c.Dir, "sbatch", "-w", "n1", "--gres", "gpu:1", "--mem", "100", "--wrap", "sleep 600")
	c.MustRun(c.Dir, "sbatch", "--hold", "--wrap", "true")
	prometheus.waitForData(t, "count(muster_gpus_busy == 1) == 3 and count(muster_gpus_free == 3) == 3")
	if alerts, err := prometheus.query("ALERTS"); err != nil || len(alerts) > 0 {
		t.Errorf("alerts of a healthy cluster: %v, %v", alerts, err)
	}

	fault := func(args ...string) {
		c.MustRun(c.Dir, "muster", append([]string{"dev", "fault", "--dir", c.Dir, "--node", "n2"}, args...)...)
	}
	injected := time.Now()
	fault("xid", "--gpu", "1", "--code", "48")
	hook.waitFor(t, "firing MusterHardwareFault n2 xid 48 gpu1")
	t.Logf("the alert reached the webhook %v after the fault", time.Since(injected).Round(100*time.Millisecond))
	prometheus.waitForData(t, "count(muster_gpus_unavailable >= 1) == 3")
	c.MustRun(c.Dir, "scontrol", "update", "nodename=n1", "state=drain", "reason=test")

	t.Run("lint", func(t *testing.T) { lintTargets(t, prometheus) })
	t.Run("dashboard", func(t *testing.T) {
		for _, expr := range dashboardQueries(t) {
			// Without its placeholder for an empty result, a query that matches nothing fails.
			expr, _, _ = strings.Cut(expr, " or on () label_replace(vector(0)")
			prometheus.waitForData(t, expr)
		}
	})
	t.Run("rules use documented metrics", func(t *testing.T) {
		page := readShipped(t, "../reference/metrics.md")
		for _, name := range regexp.MustCompile(`muster_\w+`).FindAllString(readShipped(t, "rules.yml"), -1) {
			family := strings.TrimSuffix(strings.TrimSuffix(name, "_sum"), "_count")
			if !regexp.MustCompile("\\| `" + family + "[`{]").MatchString(page) {
				t.Errorf("%s is not a documented metric", name)
			}
		}
	})

	leader := c.Leader()
	c.Kill("ctld/leader")
	prometheus.waitForData(t, fmt.Sprintf(`muster_leading{instance!=%q} == 1`, leader))
	fault("clear")
	hook.waitFor(t, "resolved MusterHardwareFault n2 xid 48 gpu1")
	prometheus.waitForData(t, "count(muster_fault_recovery_seconds_count >= 1) == 2")
}

// lintTargets runs promtool check metrics on every target of a Prometheus server. It leaves out
// dcgm-exporter's metrics, whose names and labels violate Prometheus' naming rules.
func lintTargets(t *testing.T, p prometheusServer) {
	dcgmLine := regexp.MustCompile(`(?m)^(# \w+ )?DCGM_.*\n`)
	var targets struct {
		Data struct{ ActiveTargets []struct{ ScrapeURL string } }
	}
	if err := getJSON(p.url+"/api/v1/targets", &targets); err != nil || len(targets.Data.ActiveTargets) == 0 {
		t.Fatalf("list targets: %v, %v", targets, err)
	}
	for _, target := range targets.Data.ActiveTargets {
		body, err := get(target.ScrapeURL)
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("promtool", "check", "metrics")
		cmd.Stdin = strings.NewReader(dcgmLine.ReplaceAllString(body, ""))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool check metrics on %s: %v\n%s", target.ScrapeURL, err, out)
		}
	}
}

func dashboardQueries(t *testing.T) []string {
	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(readShipped(t, "grafana-dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	var queries []string
	for _, panel := range dashboard.Panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			t.Errorf("panel %q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	t.Logf("%d queries", len(queries))
	return queries
}

// prometheusServer is a running Prometheus.
type prometheusServer struct {
	url string
}

// startPrometheus runs Prometheus with the shipped configuration. It changes only the addresses and
// the intervals.
func startPrometheus(t *testing.T, c *cluster.Cluster, alertmanager string) prometheusServer {
	file, err := conf.Load(filepath.Join(c.Dir, "cluster.toml"))
	if err != nil {
		t.Fatal(err)
	}
	changes := []string{"localhost:9093", alertmanager, "_interval: 15s", "_interval: 1s"}
	for _, e := range file.Cluster.HTTP.Endpoints {
		changes = append(changes, e.Controller+":6820", fmt.Sprintf("%s:%d", e.Bind, e.Port))
	}
	dir := t.TempDir()
	writeFile(t, dir, "prometheus.yml", strings.NewReplacer(changes...).Replace(readShipped(t, "prometheus.yml")))
	writeFile(t, dir, "rules.yml", readShipped(t, "rules.yml"))
	address := startServer(t, dir, "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data")
	return prometheusServer{url: "http://" + address}
}

// query returns the labels of the series that an instant query yields.
func (p prometheusServer) query(expr string) ([]struct{ Metric map[string]string }, error) {
	var response struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	err := getJSON(p.url+"/api/v1/query?query="+url.QueryEscape(expr), &response)
	return response.Data.Result, err
}

func (p prometheusServer) waitForData(t *testing.T, expr string) {
	t.Helper()
	eventually(t, func() error {
		series, err := p.query(expr)
		if err == nil && len(series) == 0 {
			return fmt.Errorf("no data for %s", expr)
		}
		return err
	})
}

const alertmanagerConfig = `
route: {receiver: hook, group_by: ["..."], group_wait: 0s, group_interval: 1s}
receivers: [{name: hook, webhook_configs: [{url: %q}]}]
`

// startAlertmanager runs an Alertmanager that sends all alerts to a webhook, and returns its address.
func startAlertmanager(t *testing.T, webhookURL string) string {
	dir := t.TempDir()
	writeFile(t, dir, "alertmanager.yml", fmt.Sprintf(alertmanagerConfig, webhookURL))
	return startServer(t, dir, "prometheus-alertmanager", "--config.file=alertmanager.yml", "--storage.path=data", "--cluster.listen-address=")
}

// startServer runs Prometheus or Alertmanager in dir until the test ends. It returns the server's
// address once it is ready.
func startServer(t *testing.T, dir, program string, args ...string) string {
	address := fmt.Sprint("127.0.0.1:", ports.Reserve(t))
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), program, append(args, "--web.listen-address="+address)...)
	cmd.Dir = dir
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Wait() // killed through the context
		if t.Failed() {
			t.Logf("log of %s:\n%s", program, &log)
		}
	})
	eventually(t, func() error {
		_, err := get("http://" + address + "/-/ready")
		return err
	})
	return address
}

// webhook receives notifications from Alertmanager.
type webhook struct {
	url string

	mu     sync.Mutex
	alerts []string // as "STATUS NAME NODE CHECK CODE DEVICE"
}

func newWebhook(t *testing.T) *webhook {
	hook := &webhook{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct {
			Alerts []struct {
				Status string
				Labels struct{ AlertName, Node, Check, Code, Device string }
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			t.Errorf("decode notification: %v", err)
		}
		hook.mu.Lock()
		defer hook.mu.Unlock()
		for _, a := range message.Alerts {
			l := a.Labels
			hook.alerts = append(hook.alerts, strings.Join([]string{a.Status, l.AlertName, l.Node, l.Check, l.Code, l.Device}, " "))
		}
	}))
	t.Cleanup(server.Close)
	hook.url = server.URL
	return hook
}

func (h *webhook) waitFor(t *testing.T, alert string) {
	t.Helper()
	eventually(t, func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !slices.Contains(h.alerts, alert) {
			return fmt.Errorf("the webhook received %q, want %q", h.alerts, alert)
		}
		return nil
	})
}

// eventually polls until check returns nil, and fails the test with its last error after timeout.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	if err := poll.Succeeds(timeout, check); err != nil {
		t.Fatal(err)
	}
}

func get(url string) (string, error) {
	response, err := http.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %s", url, response.Status, body)
	}
	return string(body), err
}

func getJSON(url string, v any) error {
	body, err := get(url)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), v)
}

func readShipped(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(shippedDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
