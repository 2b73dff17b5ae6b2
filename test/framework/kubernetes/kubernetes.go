// Package kubernetes runs a real Kubernetes for tests: one node with containerd, cluster DNS and volumes for claims. It
// lives in namespaces and cgroups of its own, has no network beyond them, and ends with the test's process.
package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/hosts"
	"muster/test/framework/poll"
)

// timeout bounds the start of Kubernetes, and each script.
const timeout = 6 * time.Minute

//go:embed boot.sh
var bootScript string

// Program returns the path of one of Kubernetes' programs, such as helm, or skips the test. It prefers those that
// test/packages.sh installs.
func Program(t testing.TB, name string) string {
	t.Helper()
	for _, candidate := range []string{filepath.Join(programDir(), name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	t.Skipf("%s is not installed; run test/packages.sh", name)
	return ""
}

func programDir() string {
	return filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache")), "muster/kubernetes/bin")
}

// Cluster is a running Kubernetes.
type Cluster struct {
	// Dir is the working and home directory of scripts. The daemons' logs are in its subdirectory logs.
	Dir string

	unshare int // PID of the parent of the namespaces' first process
}

// Start starts a Kubernetes with the images in the given archives, and removes it when the test ends. It skips the
// test if this machine cannot run one.
func Start(t testing.TB, archives ...string) *Cluster {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("Kubernetes needs root")
	}
	for _, name := range []string{"kube-apiserver", "kubelet", "kubectl", "helm", "etcd", "coredns", "containerd", "busybox", "iptables"} {
		Program(t, name)
	}
	c := &Cluster{Dir: t.TempDir()}
	c.boot(t)
	for _, archive := range archives {
		c.MustRun(t, "ctr --namespace k8s.io images import "+archive)
	}
	return c
}

func (c *Cluster) boot(t testing.TB) {
	t.Helper()
	// The shell waits for a line, so that the cgroup namespace begins at the new cgroups.
	cmd := exec.Command("sh", "-c", `read -r _ && exec "$@"`, "sh",
		"unshare", "--mount", "--net", "--uts", "--pid", "--ipc", "--cgroup", "--kill-child", "--mount-proc", "bash", "-c", bootScript)
	cmd.Dir = c.Dir
	cmd.Env = c.environment()
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	c.unshare = cmd.Process.Pid
	ended, end := context.WithCancelCause(context.Background())
	go func() { end(cmd.Wait()) }()
	cgroup := "muster-kubernetes-" + rand.Text()[:8]
	t.Cleanup(func() {
		cmd.Process.Kill()
		<-ended.Done()
		if err := hosts.RemoveCgroups(cgroup); err != nil {
			t.Error(err)
		}
	})
	if err := hosts.CreateCgroups(cgroup, c.unshare); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(input)
	poll.UntilWithin(t, timeout, "Kubernetes to start", func() bool {
		if ended.Err() != nil {
			t.Fatalf("start Kubernetes: %v\n%s", context.Cause(ended), &output)
		}
		_, err := os.Stat(filepath.Join(c.Dir, "ready"))
		return err == nil
	})
}

func (c *Cluster) environment() []string {
	return []string{
		"PATH=" + programDir() + ":" + os.Getenv("PATH"),
		"HOME=" + c.Dir,
		"KUBECONFIG=" + filepath.Join(c.Dir, "kubeconfig"),
	}
}

// Run runs a script with bash -e on the Kubernetes node, where kubectl and helm work and Services can be reached. It
// returns the trimmed standard output. An error includes the script and all its output.
func (c *Cluster) Run(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	namespaces := fmt.Sprintf("/proc/%d/ns/", c.unshare)
	cmd := exec.CommandContext(ctx, "nsenter", "--mount="+namespaces+"mnt", "--net="+namespaces+"net", "--pid="+namespaces+"pid_for_children",
		"env", "--chdir", c.Dir, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Env = c.environment()
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second // a background process may keep the pipes
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return "", fmt.Errorf("%s: %w\n%s%s", script, err, &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// MustRun is like Run, but fails the test if the script fails.
func (c *Cluster) MustRun(t testing.TB, script string) string {
	t.Helper()
	out, err := c.Run(script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
