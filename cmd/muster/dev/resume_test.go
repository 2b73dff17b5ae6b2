package dev

import (
	"context"
	"os"
	"strings"
	"testing"

	"muster/conf"
)

func TestResume_RefusesRunningOrDifferentCluster(t *testing.T) {
	self, err := readProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	for want, d := range map[string]*Daemon{
		"is running":    {Kind: kindLogin, PID: self.pid, Start: self.start},
		"other options": {Kind: kindLogin},
	} {
		c := &Cluster{Dir: t.TempDir(), Boot: hostBootID(), Created: Options{Nodes: 2}.fingerprint(), Daemons: []*Daemon{d}}
		if err := c.save(); err != nil {
			t.Fatal(err)
		}
		if _, err := Resume(t.Context(), Options{Dir: c.Dir, Nodes: 3}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		if _, err := Read(c.Dir); err != nil {
			t.Errorf("the cluster is gone: %v", err)
		}
	}
}

func TestWait_FailsWithoutCluster(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Wait(ctx, t.TempDir()); err == nil || !strings.Contains(err.Error(), "has not started") {
		t.Errorf("got %v, want an error that says so", err)
	}
}

func TestWithWebURL(t *testing.T) {
	base, err := generateConfig(Options{})
	if err != nil {
		t.Fatal(err)
	}
	const want = "http://127.0.0.1:8080"
	for _, table := range []string{"", "[web]\n", "[ web ] # portal\n\"url\" = \"https://muster.example.org\"\n"} {
		file, err := conf.Parse("test", []byte(withWebURL(string(base)+table, want)))
		if err != nil {
			t.Fatalf("%q: %v", table, err)
		}
		if got := file.Cluster.HTTP.PublicURL; got != want || file.Cluster.Gateway.URL == "" {
			t.Errorf("%q: web.url is %q and gateway.url %q, want %s and the original", table, got, file.Cluster.Gateway.URL, want)
		}
	}
}
