package e2e

import (
	"net/http"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// TestAccess checks that the features that [access] turns off are refused, and that removing a key
// enables its feature without a restart.
func TestAccess(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: cluster.SharedDir(t)}
	s.Cluster = cluster.Up(t, "--conf", s.script("cluster.toml", `
[[node]]
names = "n1"
cpus = 4
memory = 4000
[access]
scrontab = false
x11 = false
containers = false
metrics = false
`+adminPolicy(t)))
	s.script("crontab", "0 0 * * * true\n")
	s.wantFailure("scrontab crontab", "scrontab is disabled on this cluster")
	display := strings.Join(startEchoDisplay(t), " ")
	s.wantFailure(display+" salloc --x11 true", "X11 forwarding not available")
	s.wantFailure(display+" salloc srun --x11 true", "X11 forwarding not available")
	s.wantFailure("sbatch --container-image=busybox --wrap true", "containers are disabled on this cluster")
	s.wantFailure("salloc srun --container-image=busybox true", "containers are disabled on this cluster")
	for _, path := range []string{"/metrics", "/metrics/jobs", "/sd/nodes", "/sd/controllers"} {
		if got := s.httpStatus(path); got != http.StatusForbidden {
			t.Errorf("GET %s: got status %d, want 403", path, got)
		}
	}
	if got := s.httpStatus("/readyz"); got != http.StatusOK {
		t.Errorf("GET /readyz: got status %d, want 200", got)
	}

	if out, code := s.musterConf("apply", s.editedConfig("scrontab = false", "", "metrics = false", "")); code != 0 {
		t.Fatalf("muster conf apply: %s", out)
	}
	s.MustRun(s.dir, "scrontab", "crontab")
	s.await("the metrics", func() bool { return s.httpStatus("/metrics") == http.StatusOK })
}

func TestAccess_Tokens(t *testing.T) {
	t.Parallel()
	user := cluster.SecondUser(t)
	admin := cluster.OrdinaryUser(t)
	s := &session{t: t, dir: cluster.SharedDir(t)}
	s.Cluster = cluster.Up(t, "--conf", s.script("cluster.toml", `
[[node]]
names = "n1"
cpus = 4
memory = 4000
[policy]
administrators = ["`+admin+`"]
[access]
user_tokens = false
max_token_lifespan = 600
`))
	asUser := "setpriv --reuid=" + user + " --regid=" + user + " --clear-groups "
	s.wantFailure(asUser+"scontrol token", "user_tokens is false")
	s.wantFailure(asUser+"muster web", "user_tokens is false")
	s.RunAs(t, admin, "/", "scontrol", "token", "lifespan=601")

	if out, code := s.musterConf("apply", s.editedConfig("user_tokens = false", "")); code != 0 {
		t.Fatalf("muster conf apply: %s", out)
	}
	s.RunAs(t, user, "/", "scontrol", "token")
	s.RunAs(t, user, "/", "scontrol", "token", "lifespan=600")
	s.wantFailure(asUser+"scontrol token lifespan=601", "maximum of 600")
}

// wantFailure runs a shell command and checks that it fails with a message that contains want.
func (s *session) wantFailure(command, want string) {
	s.t.Helper()
	_, stderr, code := s.runCommand("sh", "-c", command)
	if code == 0 || !strings.Contains(stderr, want) {
		s.t.Errorf("%s: got exit code %d and %q, want a failure with %q", command, code, stderr, want)
	}
}

// httpStatus returns the status of an unauthenticated GET request to a controller.
func (s *session) httpStatus(path string) int {
	s.t.Helper()
	response, err := http.Get(strings.Replace(s.URL(), "https:", "http:", 1) + path)
	if err != nil {
		s.t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}
