package setup

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	v1 "muster/api/v1"
	"muster/cmd/muster/setup"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

// fleet holds the files from which muster up builds a cluster with the node n1 and the login host login1.
type fleet struct {
	t           *testing.T
	admin       *host // has the files, and runs no daemon
	controllers string
}

func newFleet(t *testing.T, controllers int) *fleet {
	return newFleetWith(t, controllers, nodeTable(t, "n1", "100M")+"[[partition]]\nname = 'main'\nnodes = 'n1'\ndefault = true\n")
}

func nodeTable(t *testing.T, name, memory string) string {
	return fmt.Sprintf("[[node]]\nnames = '%s'\naddresses = ['127.0.0.1']\nport = %d\ncpus = 1\nmemory = '%s'\n", name, ports.Reserve(t), memory)
}

func controllerTable(name string, port, httpPort int) string {
	return fmt.Sprintf("[[controller]]\nname = '%s'\naddresses = ['127.0.0.1']\nport = %d\nhttp_port = %d\n", name, port, httpPort)
}

// newFleetWith is like newFleet with other tables for the nodes and partitions.
func newFleetWith(t *testing.T, controllers int, tables string) *fleet {
	me, err := user.Current()
	must(t, err)
	text := fmt.Sprintf("name = 'lab'\n[policy]\nadministrators = [%q]\n[access]\nlogin_hosts = 'login1'\n", me.Username) + tables
	var addresses []string
	for i := range controllers {
		port := ports.Reserve(t)
		text += controllerTable(fmt.Sprint("c", i+1), port, ports.Reserve(t))
		addresses = append(addresses, fmt.Sprintf("%s:%d", loopback, port))
	}
	f := &fleet{t: t, admin: newHost(t, "admin"), controllers: strings.Join(addresses, ",")}
	must(t, os.WriteFile(f.admin.path("cluster.toml"), []byte(text), 0o644))
	f.admin.run("muster", "secrets", "generate", "--cluster", "lab", "secrets")
	return f
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// upProcess is a run of muster up --foreground.
type upProcess struct {
	*host
	cmd  *exec.Cmd
	done chan struct{}
	logs string
}

// roleOf returns the role that a host's name stands for.
func roleOf(name string) string {
	return map[byte]string{'c': "controller", 'n': "compute", 'l': "login"}[name[0]]
}

// arguments returns those of muster up for a host.
func (f *fleet) arguments(h *host, extra ...string) []string {
	role := roleOf(h.name)
	args := []string{"up", "--json", "--dir", h.dir, "--name", h.name, "--role", role, "--controllers", f.controllers, "--secrets", f.admin.path("secrets")}
	if role == "controller" {
		args = append(args, "--conf", f.admin.path("cluster.toml"))
	}
	return append(args, extra...)
}

// upNew runs muster up on an empty host.
func (f *fleet) upNew(name string, extra ...string) *upProcess {
	return f.up(newHost(f.t, name), extra...)
}

func (f *fleet) up(h *host, extra ...string) *upProcess {
	return f.start(h, extra, func(args []string) *exec.Cmd { return exec.Command(args[0], args[1:]...) })
}

// start runs muster up through the command that wrap makes of its command line.
func (f *fleet) start(h *host, extra []string, wrap func(args []string) *exec.Cmd) *upProcess {
	return h.foreground(wrap(slices.Concat([]string{filepath.Join(h.bin, "muster")}, f.arguments(h, extra...), []string{"--foreground"})))
}

// foreground starts cmd, which is muster up or muster join with --foreground, and stops it when the test ends.
func (h *host) foreground(cmd *exec.Cmd) *upProcess {
	p := &upProcess{host: h, cmd: cmd, done: make(chan struct{}), logs: filepath.Join(h.t.TempDir(), "log")}
	log, err := os.Create(p.logs)
	must(h.t, err)
	defer log.Close()
	p.cmd.Env = append(os.Environ(), "NODED_OPTIONS=--metrics none")
	p.cmd.Stderr = log
	must(h.t, p.cmd.Start())
	go func() {
		defer close(p.done)
		p.cmd.Wait()
	}()
	h.t.Cleanup(func() {
		p.terminate()
		if h.t.Failed() {
			h.t.Logf("muster up on %s:\n%s", h.name, p.log())
		}
	})
	return p
}

func (p *upProcess) log() string {
	text, err := os.ReadFile(p.logs)
	must(p.t, err)
	return string(text)
}

// await waits until the command or its daemons have printed text.
func (p *upProcess) await(text string) *upProcess {
	p.t.Helper()
	poll.UntilWithin(p.t, patience, p.name+" prints "+text, func() bool {
		select {
		case <-p.done:
			return true
		default:
			return strings.Contains(p.log(), text)
		}
	})
	if !strings.Contains(p.log(), text) {
		p.t.Fatalf("muster up on %s ended without printing %q", p.name, text)
	}
	return p
}

func (p *upProcess) ready() *upProcess {
	p.t.Helper()
	return p.await("The daemons run until")
}

// fails checks that the command fails with text, and leaves its host empty.
func (p *upProcess) fails(text string) {
	p.t.Helper()
	<-p.await(text).done
	if files, _ := os.ReadDir(p.dir); len(files) > 0 || p.cmd.ProcessState.Success() {
		p.t.Errorf("muster up on %s: %v, with the files %v", p.name, p.cmd.ProcessState, files)
	}
}

func (p *upProcess) terminate() {
	p.cmd.Process.Signal(syscall.SIGTERM)
	<-p.done
}

// daemonPID returns the process ID of a daemon that the command runs.
func (p *upProcess) daemonPID(unit setup.Unit) int {
	out, err := exec.Command("pgrep", "-P", strconv.Itoa(p.cmd.Process.Pid), "-f", "musterd "+unit.Command).Output()
	must(p.t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	must(p.t, err)
	return pid
}

// wantChanged runs a muster command that prints JSON.
func (h *host) wantChanged(want bool, args ...string) {
	h.t.Helper()
	var result v1.SetupResult
	out := h.run("muster", args...)
	must(h.t, json.Unmarshal([]byte(out[max(0, strings.Index(out, "{")):]), &result))
	if result.Changed != want || result.Changes == nil || len(result.Changes) > 0 != want {
		h.t.Errorf("muster %v: want changed = %t, got:\n%s", args, want, out)
	}
}

// wantCluster checks that the cluster has three voters and the job "kept".
func (h *host) wantCluster() {
	h.t.Helper()
	poll.UntilWithin(h.t, patience, "three voters", func() bool {
		out, _ := h.try("muster", "controllers", "list")
		return len(regexp.MustCompile(`(leader|follower) +yes`).FindAllString(out, -1)) == 3
	})
	wantContains(h.t, h.run("squeue", "-h", "-o", "%j"), "kept")
}

// startJob runs a job named "kept" until the test ends, and returns its process ID.
func (h *host) startJob() (pid int) {
	h.run("sbatch", "-J", "kept", "--mem=50", "--wrap", "echo $$ >pid; while test -e pid; do sleep 0.2; done")
	poll.UntilWithin(h.t, patience, "the job starts", func() bool {
		text, _ := os.ReadFile(h.path("pid"))
		pid, _ = strconv.Atoi(strings.TrimSpace(string(text)))
		return pid != 0
	})
	return pid
}
