// Package cluster starts temporary Muster clusters for tests. A Cluster wraps `muster dev`, so it
// runs the real binaries: controllers that replicate over Raft on the loopback interface, node
// daemons, and jobs.
package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/internal/dirtree"
	"muster/test/framework/ports"
)

// Cluster is a running temporary cluster. Methods that do not return an error fail the test that
// started the cluster.
type Cluster struct {
	env []string // see WithEnv
	Dir string   // cluster directory, as passed to `muster dev --dir`
	Bin string   // directory of the binaries under test
	t   testing.TB
}

// Up starts a cluster, passing args to `muster dev up`, and stops it when the test ends. The
// cluster directory is kept if the test fails.
func Up(t testing.TB, args ...string) *Cluster {
	t.Helper()
	return UpWithSetup(t, func(string) {}, args...)
}

// UpWithSetup is like Up, but first calls prepare with the path of the cluster directory, for
// example to mount a file system there.
func UpWithSetup(t testing.TB, prepare func(dir string), args ...string) *Cluster {
	t.Helper()
	dir, err := os.MkdirTemp("", "muster-test-")
	if err != nil {
		t.Fatal(err)
	}
	// Jobs of other users must be able to traverse the directory.
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	firstPort := strconv.Itoa(ports.Reserve(t)) // first, so that it is released after the cluster has stopped
	c := &Cluster{Dir: filepath.Join(dir, "c"), Bin: BinDir(t), t: t}
	t.Cleanup(func() {
		c.Muster("dev", "down", "--dir", c.Dir)
		if t.Failed() {
			t.Logf("cluster files and logs are kept in %s", dir)
			return
		}
		dirtree.Remove(dir) // node caches hold read-only directories
	})
	prepare(c.Dir)
	if out, err := c.Muster(append([]string{"dev", "up", "--dir", c.Dir, "--port", firstPort}, args...)...); err != nil {
		t.Fatalf("muster dev up: %v\n%s", err, out)
	}
	return c
}

// Muster runs the muster command and returns its combined stdout and stderr.
func (c *Cluster) Muster(args ...string) (string, error) {
	cmd := exec.Command(filepath.Join(c.Bin, "muster"), args...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Kill sends SIGKILL to target, which is named as for `muster dev kill`, for example "ctld/leader"
// or "noded/n1".
func (c *Cluster) Kill(target string) {
	c.t.Helper()
	if out, err := c.Muster("dev", "kill", "--dir", c.Dir, target); err != nil {
		c.t.Fatalf("muster dev kill %s: %v\n%s", target, err, out)
	}
}

// Start restarts a target that was killed. An empty target starts everything that is not running.
func (c *Cluster) Start(target string) {
	c.t.Helper()
	args := []string{"dev", "start", "--dir", c.Dir}
	if target != "" {
		args = append(args, target)
	}
	if out, err := c.Muster(args...); err != nil {
		c.t.Fatalf("muster dev start %s: %v\n%s", target, err, out)
	}
}

// Fault runs `muster dev fault` for a node. args holds the kind of fault and its flags.
func (c *Cluster) Fault(node string, args ...string) {
	c.t.Helper()
	if out, err := c.Muster(append([]string{"dev", "fault", "--dir", c.Dir, "--node", node}, args...)...); err != nil {
		c.t.Fatalf("muster dev fault %s %v: %v\n%s", node, args, err, out)
	}
}

// Env returns the process environment with PATH and MUSTER_SOCKET set so that commands use this
// cluster.
func (c *Cluster) Env() []string {
	return slices.Concat(os.Environ(), []string{"PATH=" + c.Bin + ":" + os.Getenv("PATH"), "MUSTER_SOCKET=" + c.Socket()}, c.env)
}

// WithEnv returns a copy of c whose commands also have the given NAME=VALUE entries. Use it to pass variables to a
// job: sbatch --export would run the login scripts of whoever runs the tests.
func (c *Cluster) WithEnv(entries ...string) *Cluster {
	with := *c
	with.env = slices.Concat(c.env, entries)
	return &with
}

// For returns a copy of c whose methods fail t. Subtests that share a cluster need it.
func (c *Cluster) For(t testing.TB) *Cluster {
	shared := *c
	shared.t = t
	return &shared
}

// Socket returns the path of the login agent's socket.
func (c *Cluster) Socket() string { return c.variable("MUSTER_SOCKET") }

// URL returns the HTTP address of the first controller that is running.
func (c *Cluster) URL() string { return c.variable("MUSTER_URL") }

// variable returns a variable that `muster dev env` sets.
func (c *Cluster) variable(name string) string {
	c.t.Helper()
	out, err := c.Muster("dev", "env", "--dir", c.Dir)
	if err != nil {
		c.t.Fatalf("muster dev env: %v\n%s", err, out)
	}
	for _, word := range strings.Fields(strings.NewReplacer(";", " ", "\n", " ").Replace(out)) {
		if v, ok := strings.CutPrefix(word, name+"="); ok {
			return strings.Trim(v, `"'`)
		}
	}
	c.t.Fatalf("muster dev env did not set %s:\n%s", name, out)
	return ""
}

// Output holds the output and exit status of a command.
type Output struct {
	Stdout, Stderr string
	Code           int // exit code; -1 if the command did not start or was killed
}

// Run runs the binary name from c.Bin, or an absolute path, in dir, with input on its stdin.
func (c *Cluster) Run(ctx context.Context, dir, input string, name string, args ...string) Output {
	if !filepath.IsAbs(name) {
		name = filepath.Join(c.Bin, name)
	}
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = c.Env()
	var stdout, stderr bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err := cmd.Run()
	o := Output{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
	if err != nil && o.Code == 0 {
		o.Code = -1
		o.Stderr = fmt.Sprint(o.Stderr, err)
	}
	return o
}

// MustRun runs a command and returns its stdout. It fails the test unless the command exits with 0
// within two minutes.
func (c *Cluster) MustRun(dir, name string, args ...string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	o := c.Run(ctx, dir, "", name, args...)
	if o.Code != 0 {
		c.t.Fatalf("%s %s: exit code %d\n%s%s", name, strings.Join(args, " "), o.Code, o.Stdout, o.Stderr)
	}
	return o.Stdout
}

// PID returns the process ID of the daemon with the given name, such as "c1" for a controller or
// "n1" for a node.
func (c *Cluster) PID(name string) int {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(c.Dir, "dev.json"))
	if err != nil {
		c.t.Fatal(err)
	}
	var state struct {
		Daemons []struct {
			Name string
			PID  int
		}
	}
	if err := json.Unmarshal(text, &state); err != nil {
		c.t.Fatalf("dev.json: %v", err)
	}
	for _, d := range state.Daemons {
		if d.Name == name {
			return d.PID
		}
	}
	c.t.Fatalf("dev.json has no daemon %s", name)
	return 0
}

// Leader returns the name of the controller that is currently the leader. It waits up to a minute
// for an election.
func (c *Cluster) Leader() string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	ping := c.Run(ctx, c.Dir, "", "scontrol", "ping")
	for ping.Code != 0 && ctx.Err() == nil { // a ping without a leader takes over a second
		ping = c.Run(ctx, c.Dir, "", "scontrol", "ping")
	}
	out := ping.Stdout
	_, rest, ok := strings.Cut(out, "(primary) at ")
	name, _, _ := strings.Cut(rest, " ")
	if ping.Code != 0 || !ok || name == "" {
		c.t.Fatalf("scontrol ping reports no leader:\n%s", out)
	}
	return name
}
