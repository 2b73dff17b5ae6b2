//go:build full

package site

import (
	"strings"
	"testing"

	"muster/test/framework/site"
)

// withRebootAndTest returns a site whose nodes can reboot, and whose health test fails on n2.
func withRebootAndTest() site.Config {
	return site.Config{
		Nodes:     3,
		HostSetup: map[string]string{"n2": "touch /etc/bad-driver"},
		EditConfig: func(generated string) string {
			return generated + `
[programs]
reboot = "/sbin/reboot"

[[health.test]]
name = "driver"
program = "/usr/bin/test"
args = ["!", "-e", "/etc/bad-driver"]
`
		},
	}
}

func rollingUpdateRebootsHosts(t *testing.T, s *site.Site) {
	admin := func(script string) string {
		t.Helper()
		return s.Controllers[0].MustRun(t, "root", script)
	}
	admin(`
install -m 666 /dev/null /var/tmp/updated
install /dev/stdin /usr/local/sbin/update-node <<'END'
#!/bin/sh
echo "$1" >>/var/tmp/updated
END
muster rollout start --program /usr/local/sbin/update-node ALL`)
	must(t, s.Host("n1").AwaitReboot())
	must(t, s.Host("n2").AwaitReboot())
	status := admin("until muster rollout status | grep 'is stopped'; do ((SECONDS < 120)) || { muster rollout status; exit 1; }; sleep 1; done")
	if !strings.Contains(status, "1 of 3 nodes updated") {
		t.Errorf("got the status %q", status)
	}
	if got := admin("xargs </var/tmp/updated"); got != "n1 n2" {
		t.Errorf("the program has run for %q, want n1 and n2", got)
	}
	expect(t, s, "sinfo -hN -t drain -o %N", "n2")
	expect(t, s, "srun --quiet --mem=50 -w n1,n3 hostname | sort | xargs", "n1 n3")
}
