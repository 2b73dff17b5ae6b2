//go:build full

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"time"

	"muster/conf"
)

// scrapeRounds is how often each endpoint is scraped, and scrapeInterval the pause between rounds.
// The interval is that of docs/monitoring/prometheus.yml, at which no response comes from the
// controller's cache.
const (
	scrapeRounds   = 3
	scrapeInterval = 15 * time.Second
)

var scrapePaths = []string{
	"/metrics", "/metrics/jobs", "/metrics/nodes", "/metrics/partitions", "/metrics/scheduler", "/metrics/jobs-users-accts",
}

// measureScrapes prints how long each controller takes to serve each metrics endpoint.
func (b *benchmark) measureScrapes(ctx context.Context) error {
	file, err := conf.Load(filepath.Join(b.cluster.dir, "cluster.toml"))
	if err != nil {
		return err
	}
	samples := map[string][]time.Duration{}
	sizes := map[string]int64{}
	for range scrapeRounds {
		if err := sleep(ctx, scrapeInterval); err != nil {
			return err
		}
		for _, e := range file.Cluster.HTTP.Endpoints {
			for _, path := range scrapePaths {
				start := time.Now()
				sizes[path], err = download(fmt.Sprintf("http://%s:%d%s", e.Bind, e.Port, path))
				if err != nil {
					return err
				}
				samples[path] = append(samples[path], time.Since(start))
			}
		}
	}
	for _, path := range scrapePaths {
		fmt.Printf("scrape of %s, %d kB: %s\n", path, sizes[path]/1000, summarize(samples[path]))
	}
	return nil
}

// download fetches a URL with compression, as Prometheus does, and returns the uncompressed size.
func download(url string) (int64, error) {
	response, err := http.Get(url)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("GET %s: %s", url, response.Status)
	}
	return io.Copy(io.Discard, response.Body)
}
