package conf

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"muster/health"
)

func TestHealthPolicy(t *testing.T) {
	defaults := parse(t, minimalConfig)
	f := parse(t, minimalConfig+`
[health]
dry_run = true
breaker_max_nodes = 2
[[health.rule]]
check = "xid"
codes = [13, 31]
action = "drain"
[[health.rule]]
severity = "degraded"
action = "record"
`)
	want := []health.Rule{
		{Check: health.CheckXid, Codes: []uint32{13, 31}, Action: health.ActionDrain},
		{Severity: health.SeverityDegraded, Action: health.ActionRecord},
	}
	got := f.Cluster.Health
	if !reflect.DeepEqual(got.Rules, want) || !got.DryRun || got.Breaker.Limit(4) != 2 {
		t.Errorf("got %+v", got)
	}
	if diff := fmt.Sprint(Diff(defaults, f)); !strings.Contains(diff, "{check = xid, codes = [13 31], action = drain}") {
		t.Errorf("the diff does not show the rule: %s", diff)
	}
}

// In each case, the last line is the invalid one.
func TestHealthPolicy_Invalid(t *testing.T) {
	const rule = "[[health.rule]]\ncheck = \"ecc\"\naction = \"drain\"\n[[health.rule]]\n"
	for _, test := range []struct{ text, want string }{
		{rule + "action = \"fail\"\ncheck = \"xids\"", `check: unknown value "xids"`},
		{rule + "check = \"xid\"\naction = \"kill\"", `action: unknown value "kill"`},
		{rule + "action = \"fail\"\nseverity = \"fatal\"", `severity: unknown value "fatal"`},
		{rule + "action = \"fail\"\ncheck = \"xid\"\ncodes = [79, -1]", "codes: want a positive number"},
		{rule + "action = \"fail\"\ncheck = \"xid\"\ncodes = []", "codes: want at least one code"},
		{rule + "action = \"fail\"\ncheck = \"row-remap\"\ncodes = 79", "codes: the rule needs a check that has codes"},
		{rule + "action = \"fail\"\ncheck = \"xid\"\ncode = 79", "unknown key code in [[health.rule]]"},
		{"[[health.rule]]", "the health rule has no action"},
		{"[health]\nbreaker_percent = 101", "breaker_percent: want 1 to 100"},
		{"[[health.require]]", "health.require: want at least one of kernel"},
		{"[[health.require]]\nkernel = [\"6.[\"]", `kernel: "6.[" is not a valid pattern`},
		{"[[health.require]]\nbios = [\"1\"]\nkernel = []", "kernel: want at least one version"},
		{"[health.checks]\nsample_interval = \"6s\"", "sample_interval: want"},
		{"[health]\nmove_score = 0.001", "move_score: want a fault score from 0.01"},
		{"[health]\nmove_score = nan", "move_score: want a fault score from 0.01"},
		{"[health]\nmove_score = true", "move_score: want a fault score from 0.01"},
		{"[health]\nmounts = \"scratch\"", `mounts: "scratch" is not an absolute path`},
	} {
		text := minimalConfig + test.text + "\n"
		want := fmt.Sprintf("cluster.toml:%d: %s", strings.Count(text, "\n"), test.want)
		if _, err := Parse("cluster.toml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestHealth_DerivedTimes(t *testing.T) {
	for _, c := range []struct {
		text          string
		retryDelay    uint32
		mountInterval time.Duration
	}{
		{"", 30, time.Second},
		{"grace_period = 10\nchecks.mount_timeout = '1m'", 10, 12 * time.Second},
		{"grace_period = 0\nchecks.mount_timeout = '100ms'", 1, time.Second},
	} {
		h := parse(t, minimalConfig+"[health]\n"+c.text).Cluster.Health
		if interval := h.Node.Checks.MountInterval(); h.Repair.RetryDelay != c.retryDelay || interval != c.mountInterval {
			t.Errorf("%q: got %d s and %v, want %d s and %v", c.text, h.Repair.RetryDelay, interval, c.retryDelay, c.mountInterval)
		}
	}
}

// A controller reads its file at each start, so one that an earlier release has accepted must still parse.
func TestResetServices_FabricManagerIsRefusedOnlyInANewFile(t *testing.T) {
	file, err := Parse("c", []byte("[health.repair]\nreset_services = \"nvidia-dcgm,nvidia-fabricmanager.service\""))
	if err != nil {
		t.Fatal(err)
	}
	if err := file.CheckDormant("c"); err == nil || !strings.Contains(err.Error(), "omits the fabric manager") {
		t.Errorf("got %v", err)
	}
}
