//go:build full

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/identity"
	"muster/health"
	"muster/test/e2e/browser"
)

const (
	webClients = 100
	loadRuns   = 3  // of each view
	webFaults  = 12 // so that the views have something to show
)

// view is a page of the web UI.
type view struct {
	name, path string
	// polled are the URLs that the page fetches again after each change event.
	polled []string
}

// measureWeb reports how long each view takes to load, and how connected browsers affect scheduling.
func (b *benchmark) measureWeb(ctx context.Context) error {
	nodes := b.workload.Nodes()
	for i := range webFaults {
		fault := health.Finding{Check: health.CheckIBDown, Device: "mlx5_0/1", Severity: health.SeverityBroken, Summary: "port is down"}
		b.nodes.Fail(ctx, nodes[(2*i+1)*len(nodes)/(2*webFaults)].Name, fault)
	}
	if err := sleep(ctx, quietPeriod); err != nil {
		return err
	}
	tokens, err := b.cluster.issueTokens(webClients)
	if err != nil {
		return err
	}
	views, err := b.listViews()
	if err != nil {
		return err
	}
	if err := b.loadViews(ctx, views, tokens[0]); err != nil {
		return err
	}
	// The first period after filling the queue is slower than the others, and the host's speed drifts.
	fmt.Println("warming up:")
	if err := b.measureStarts(ctx); err != nil {
		return err
	}
	for _, clients := range [][]string{nil, tokens, tokens, nil} {
		fmt.Printf("with %d browsers:\n", len(clients))
		if err := b.measureStartsWithClients(ctx, views, clients); err != nil {
			return err
		}
	}
	return nil
}

// issueTokens returns tokens for this host's users other than root, in turn. The controllers accept no others.
func (c *cluster) issueTokens(count int) ([]string, error) {
	ca, err := identity.LoadAuthority(filepath.Join(c.dir, "ca"))
	if err != nil {
		return nil, err
	}
	certs := filepath.Join(c.tmp, "issuer")
	if err := ca.Issue(certs, identity.Controller, "c1", time.Now()); err != nil {
		return nil, err
	}
	issuer, err := identity.Load(certs)
	if err != nil {
		return nil, err
	}
	passwd, err := os.ReadFile("/etc/passwd")
	if err != nil {
		return nil, err
	}
	var users []identity.User
	for line := range strings.Lines(string(passwd)) {
		user := identity.User{Origin: []identity.Credential{{Role: string(identity.Controller), Name: "c1"}}}
		if _, err := fmt.Sscanf(strings.ReplaceAll(line, ":", " "), "%s x %d", &user.Name, &user.UID); err == nil && user.UID != 0 {
			users = append(users, user)
		}
	}
	if len(users) == 0 {
		return nil, errors.New("/etc/passwd lists no user other than root")
	}
	tokens := make([]string, count)
	for i := range tokens {
		user := users[i%len(users)]
		if tokens[i], err = issuer.IssueUserToken(user, time.Now(), 24*time.Hour); err != nil {
			return nil, err
		}
	}
	return tokens, nil
}

func (b *benchmark) listViews() ([]*view, error) {
	pending, err := b.cluster.pendingJobs()
	if err != nil {
		return nil, err
	}
	running, err := b.cluster.command("squeue", "--noheader", "--states=RUNNING", "--sort=-D", "--format=%A")
	if err != nil {
		return nil, err
	}
	widest, _, _ := strings.Cut(running, "\n")
	return []*view{
		{name: "overview", path: "/"},
		{name: "jobs", path: "/jobs"},
		{name: "job-search", path: "/jobs?q=u042"},
		{name: "job-running", path: "/jobs/" + widest},
		{name: "job-pending", path: "/jobs/" + pending[len(pending)/2]},
		{name: "schedule", path: "/schedule"},
		{name: "nodes", path: "/nodes"},
		{name: "node", path: "/nodes/" + b.workload.Nodes()[0].Name},
		{name: "teams", path: "/teams"},
		{name: "incidents", path: "/incidents"},
	}, nil
}

// slowestRequest is a script that separates the controller's part of a view's time from the browser's.
const slowestRequest = `performance.getEntriesByType("resource").filter((e) => e.name.includes("/api/") && !e.name.includes("/changes"))
	.map((e) => [Math.round(e.responseStart - e.requestStart), new URL(e.name).pathname]).sort((a, b) => b[0] - a[0])[0].join(" ms for ")`

// loadViews times each view in Chromium, from the navigation until it is painted with its data.
func (b *benchmark) loadViews(ctx context.Context, views []*view, token string) error {
	tab, err := browser.Open(ctx)
	if err != nil {
		return err
	}
	defer tab.Close()
	if err := errors.Join(tab.SetToken(token), tab.Load(b.cluster.url+"/jobs/new")); err != nil { // warms up the browser
		return err
	}
	times := map[*view][]time.Duration{}
	slowest := map[*view]string{}
	for range loadRuns { // alternating between views lets the server's short-lived caches expire
		for _, v := range views {
			begin := time.Now()
			if err := tab.Load(b.cluster.url + v.path); err != nil {
				return fmt.Errorf("load %s: %w", v.path, err)
			}
			times[v] = append(times[v], time.Since(begin))
			if slowest[v], err = browser.Evaluate[string](tab, slowestRequest); err != nil {
				return err
			}
			requests, err := tab.Requests()
			if err != nil {
				return err
			}
			v.polled = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(requests))), func(url string) bool { return !isPolled(url) })
		}
	}
	for _, v := range views {
		fmt.Printf("view %s: %s; its slowest request in the last run: %s\n", v.name, summarize(times[v]), slowest[v])
	}
	if b.settings.screenshots == "" {
		return nil
	}
	return b.saveScreenshots(tab, views)
}

// isPolled reports whether the page repeats a request after each change event.
func isPolled(url string) bool {
	path, _, _ := strings.Cut(url, "?")
	return strings.Contains(path, "/api/v1/") && !slices.Contains([]string{"session", "changes", "why", "output", "follow"}, filepath.Base(path))
}

func (b *benchmark) saveScreenshots(tab *browser.Tab, views []*view) error {
	if err := os.MkdirAll(b.settings.screenshots, 0o755); err != nil {
		return err
	}
	for _, theme := range []string{"light", "dark"} {
		for _, v := range views {
			file := filepath.Join(b.settings.screenshots, v.name+"-"+theme+".png")
			if err := errors.Join(tab.SetTheme(theme), tab.Load(b.cluster.url+v.path), tab.Screenshot(file)); err != nil {
				return err
			}
		}
	}
	return nil
}

// measureStartsWithClients runs measureStarts while one client for each token imitates an open page.
func (b *benchmark) measureStartsWithClients(ctx context.Context, views []*view, tokens []string) error {
	clientCtx, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	var stats clientStats
	for i, token := range tokens {
		c := &pageClient{url: b.cluster.url, token: token, view: views[i%len(views)], stats: &stats}
		clients.Go(func() { c.run(clientCtx) })
	}
	b.recorder.resetWaits()
	err := b.measureStarts(ctx)
	stop()
	clients.Wait()
	if len(tokens) > 0 {
		fmt.Printf("page refreshes: %d, failed requests: %d\n", stats.refreshes.Load(), stats.failures.Load())
	}
	return err
}

type clientStats struct{ refreshes, failures atomic.Int64 }

// pageClient causes the same requests as a browser that shows a view.
type pageClient struct {
	url   string
	token string
	view  *view
	stats *clientStats
}

func (c *pageClient) run(ctx context.Context) {
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for sleep(ctx, time.Second) == nil {
		c.get(ctx, client, c.url+"/api/v1/ui/changes", func(stream io.Reader) {
			for lines := bufio.NewScanner(stream); lines.Scan(); {
				if lines.Text() != "event: change" {
					continue
				}
				c.stats.refreshes.Add(1)
				for _, url := range c.view.polled {
					c.get(ctx, client, url, func(body io.Reader) { io.Copy(io.Discard, body) })
				}
			}
		})
	}
}

func (c *pageClient) get(ctx context.Context, client *http.Client, url string, read func(io.Reader)) {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil) // the browser has fetched this URL
	request.Header.Set("Authorization", "Bearer "+c.token)
	response, err := client.Do(request)
	if err == nil {
		defer response.Body.Close()
		read(response.Body)
	}
	if ctx.Err() == nil && (err != nil || response.StatusCode != http.StatusOK) {
		c.stats.failures.Add(1)
	}
}
