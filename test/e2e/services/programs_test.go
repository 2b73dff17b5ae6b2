//go:build full

package services

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// newServingSite returns a cluster whose jobs find the programs that test/packages.sh installs from conda-forge.
func newServingSite(t *testing.T) (s *site, bin string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	bin = filepath.Join(cache, "muster", "serving", "bin")
	if os.Getuid() == 0 {
		bin = "/var/cache/muster-tests/serving/bin"
	}
	if _, statErr := os.Stat(bin); err != nil || statErr != nil {
		t.Skipf("requires llama.cpp, JupyterLab, TensorBoard and code-server in %s; install micromamba and run make test-full-setup", bin)
	}
	s = newSite(t, "--controllers", "1", "--nodes", "2", "--cpus", "2", "--mem", "4000")
	s.Cluster = s.WithEnv("PATH="+s.Bin+":"+bin+":/usr/bin:/bin", "HOME="+s.dir)
	return s, bin
}

func (s *site) example(name string) string { return s.install("../../../examples/serving/" + name) }

// open starts a template, waits until path answers, and returns the job's URL.
func (s *site) open(path string, args ...string) string {
	s.t.Helper()
	url := s.asOwner("muster", append([]string{"open"}, args...)...)
	s.awaitAnswer(url + path)
	return url
}

func (s *site) awaitAnswer(url string) {
	s.t.Helper()
	s.await(url+" answers", 2*time.Minute, func() bool {
		_, err := call(http.MethodGet, url, s.token)
		return err == nil
	})
}

// newModelService creates the service chat from examples/serving/model.sh. chat calls it with the OpenAI client.
func newModelService(t *testing.T, replicas string) (s *site, chat func(key string) (string, error)) {
	s, bin := newServingSite(t)
	model := filepath.Join(s.dir, "model.gguf")
	python := filepath.Join(bin, "python")
	if out, err := exec.Command(python, "testdata/model.py", model).CombinedOutput(); err != nil {
		t.Fatalf("generate the model: %v\n%s", err, out)
	}
	s.Cluster = s.WithEnv("MODEL=" + model)
	s.service("create", "chat", "--replicas="+replicas, "--ready=/health", s.example("model.sh"))
	url := s.serviceURL("chat")
	return s, func(key string) (string, error) {
		cmd := exec.CommandContext(t.Context(), python, "testdata/chat.py")
		cmd.Env = []string{"OPENAI_BASE_URL=" + url + "/v1", "OPENAI_API_KEY=" + key}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
}

func TestOpenAIClient_StreamsFromModelServer(t *testing.T) {
	s, chat := newModelService(t, "2")
	key := s.service("key", "create", "chat")
	s.awaitAnswer(s.serviceURL("chat") + "/health")
	if out, err := chat(key); err != nil || strings.Count(out, "\n") < 8 {
		t.Errorf("want 8 chunks: %v\n%s", err, out)
	}
	if out, err := chat("wrong"); err == nil || !strings.Contains(out, "AuthenticationError") {
		t.Errorf("with a wrong key: %v\n%s", err, out)
	}
}

func TestModelServer_GoesFromZeroToOneReplicaAndBack(t *testing.T) {
	t.Parallel() // it mostly waits
	s, chat := newModelService(t, "0-2")
	key := s.service("key", "create", "chat")
	url := s.serviceURL("chat")
	jobs := func(states string) string {
		return s.asOwner("squeue", "--noheader", "--states="+states, "--format=%i")
	}

	// That nothing starts can only be seen over some of the gateway's reports.
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		for _, c := range []struct{ path, key, status string }{{"/v1/models", "", "401"}, {"/v1/models", key + "x", "401"}, {"/health", key, "503"}} {
			if _, err := call(http.MethodGet, url+c.path, c.key); err == nil || !strings.HasPrefix(err.Error(), c.status) {
				t.Fatalf("%s: got %v, want status %s", c.path, err, c.status)
			}
		}
	}
	if shown := s.service("show", "chat"); jobs("all") != "" || !strings.Contains(shown, "none while idle") {
		t.Fatalf("the jobs %q exist before the first request:\n%s", jobs("all"), shown)
	}

	wake := func() {
		t.Helper()
		start := time.Now()
		if out, err := chat(key); err != nil || strings.Count(out, "\n") < 8 {
			t.Fatalf("want 8 chunks: %v\n%s", err, out)
		}
		t.Logf("the client got its answer after %s", time.Since(start).Round(time.Millisecond))
	}
	wake()
	replica := jobs("all")
	if len(strings.Fields(replica)) != 1 {
		t.Fatalf("the request started the jobs %q, want one", replica)
	}
	s.await("the replica has ended in spite of health checks", 7*time.Minute, func() bool {
		_, err := call(http.MethodGet, url+"/health", key)
		return err != nil && jobs("cancelled") == replica
	})
	if why := s.asOwner("muster", "why", replica); !strings.Contains(why, "had no requests") {
		t.Errorf("muster why printed:\n%s", why)
	}
	wake()
}

// Verifies: sbatch option expose
func TestTensorBoard_ServesThroughGateway(t *testing.T) {
	s, _ := newServingSite(t)
	url := s.open("/data/environment", "tensorboard", s.dir)
	if page, err := call(http.MethodGet, url+"/", s.token); err != nil || !strings.Contains(page, "TensorBoard") {
		t.Errorf("got %.200q, %v", page, err)
	}
	s.wantNoOpenPorts()
}

func TestEditor_ServesFilesOnlyToItsOwner(t *testing.T) {
	s, _ := newServingSite(t)
	s.asOwner("/bin/sh", "-c", "umask 77; echo private >notes")
	url := s.open("/healthz", "editor")
	if text, err := call(http.MethodGet, url+"/vscode-remote-resource?path="+s.dir+"/notes", s.token); text != "private\n" {
		t.Errorf("got %.200q, %v", text, err)
	}
	s.wantNoOpenPorts()
}

// wantNoOpenPorts lets another user try all TCP ports on which the jobs listen. Even a refused one is an error, because
// a reload of the firewall would open it.
func (s *site) wantNoOpenPorts() {
	s.t.Run("another user", func(t *testing.T) {
		other := cluster.SecondUser(t)
		var ports []string
		for _, match := range regexp.MustCompile(`(?m)^\S+ +\d+ +\d+ +\S+:(\d+) .*pid=(\d+)`).FindAllStringSubmatch(s.asOwner("/bin/sh", "-c", "ss -Hltnp"), -1) {
			if environ, _ := os.ReadFile("/proc/" + match[2] + "/environ"); strings.Contains(string(environ), "HOME="+s.dir) {
				ports = append(ports, match[1])
			}
		}
		got := s.RunAs(t, other, s.dir, "/usr/bin/env", append([]string{"python", s.install("testdata/snoop.py")}, ports...)...)
		if got != "" {
			t.Errorf("the ports %v gave %q, want no output", ports, got)
		}
	})
}
