//go:build full

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"muster/health"
)

const (
	// healthyPeriod is how long the Raft log of the healthy cluster is watched.
	healthyPeriod = 30 * time.Second
	// stormTimeout is how long the leader may take to record all faults.
	stormTimeout = 2 * time.Minute
)

// measureHealth reports the Raft entries of an idle, healthy cluster, and the response to a fault on
// many nodes at once.
func (b *benchmark) measureHealth(ctx context.Context) error {
	if err := sleep(ctx, quietPeriod); err != nil {
		return err
	}
	start, _, err := scrape(ctx, b.cluster.url)
	if err != nil {
		return err
	}
	if err := sleep(ctx, healthyPeriod); err != nil {
		return err
	}
	before, _, err := scrape(ctx, b.cluster.url)
	if err != nil {
		return err
	}
	fmt.Printf("Raft entries of the healthy cluster in %s: %.0f\n", healthyPeriod, before["muster_index"]-start["muster_index"])

	fault := health.Finding{Check: health.CheckNIC, ErrorCode: 1, Device: "0000:5e:00", Severity: health.SeverityBroken, Summary: "fatal NIC error"}
	begin := time.Now()
	for _, n := range b.workload.Nodes()[:b.settings.faults] {
		b.nodes.Fail(ctx, n.Name, fault)
	}
	for b.nodes.Stats().FaultsRecorded < int64(b.settings.faults) {
		if time.Since(begin) > stormTimeout {
			return fmt.Errorf("only %d of %d faults were recorded after %s", b.nodes.Stats().FaultsRecorded, b.settings.faults, stormTimeout)
		}
		if err := sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	fmt.Printf("%d faults recorded after %d ms\n", b.settings.faults, time.Since(begin).Milliseconds())

	if err := sleep(ctx, quietPeriod); err != nil { // an election may lag behind its cause
		return err
	}
	after, took, err := scrape(ctx, b.cluster.url)
	if err != nil {
		return err
	}
	fmt.Printf("Raft entries for the faults: %.0f\n", after["muster_index"]-before["muster_index"])
	fmt.Printf("breaker open: %v; actions withheld: %.0f\n", after["muster_health_breaker_open"] == 1, after["muster_health_conditions_withheld"])
	fmt.Printf("elections: %.0f; broken node streams: %d\n", after["muster_raft_term"]-before["muster_raft_term"], b.nodes.Stats().BrokenStreams)
	fmt.Printf("scrape of /metrics: %d ms\n", took.Milliseconds())
	return nil
}

// scrape fetches the metrics of the controller at url. It returns the sum of each metric over its labels, and
// the time that the request took.
func scrape(ctx context.Context, url string) (map[string]float64, time.Duration, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return nil, 0, err
	}
	begin := time.Now()
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, 0, err
	}
	took := time.Since(begin)
	if response.StatusCode != http.StatusOK {
		return nil, 0, fmt.Errorf("scrape %s: %s", request.URL, response.Status)
	}
	sums := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] == "#" {
			continue
		}
		value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
		if err != nil {
			return nil, 0, fmt.Errorf("scrape %s: line %q: %w", request.URL, line, err)
		}
		name, _, _ := strings.Cut(fields[0], "{")
		sums[name] += value
	}
	return sums, took, nil
}
