//go:build full

package pilot

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"muster/cmd/muster/dev/hardware"
	"muster/test/framework/cluster"
	"muster/test/framework/images"
)

// devBackend is a development cluster. Its users are accounts that every Debian system has.
type devBackend struct {
	cluster *cluster.Cluster
	env     []string
	workDir string
}

// startDev starts a development cluster whose daemons have the planted fault, if any.
func startDev(t *testing.T, fault string) (Backend, Layout) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to act as several users")
	}
	t.Setenv("FAULTS", fault)
	dir := cluster.SharedDir(t)
	scratch := filepath.Join(dir, "scratch")
	config := filepath.Join(dir, "cluster.toml")
	must(t, os.Mkdir(scratch, 0o755))
	must(t, os.WriteFile(config, []byte(ClusterConfig(scratch)), 0o644))
	images.WriteRoot(t, filepath.Join(dir, "image"))
	c := cluster.Up(t, "--conf", config, "--nvlink-domain-size", fmt.Sprint(len(nodes)))
	return &devBackend{cluster: c, env: c.Env(), workDir: cluster.SharedDir(t)}, Layout{
		// Not bin: containers mount the home directory, and /bin may hold Slurm's srun.
		Users: []string{"daemon", "mail", "sys", "games"}, Dir: dir, LocalDir: dir, Scratch: scratch,
		ConfigFile: filepath.Join(c.Dir, "cluster.toml"), URL: c.URL(),
	}
}

func (b *devBackend) Command(ctx context.Context, host, user, script string) *exec.Cmd {
	if slices.Contains(nodes, host) {
		script = fmt.Sprintf("noded=%d data=%s/noded/%s/data\n%s", b.cluster.PID(host), b.cluster.Dir, host, script)
	}
	cmd := exec.CommandContext(ctx, "setpriv", "--reuid", user, "--regid", user, "--init-groups", "bash", "-c", script)
	cmd.Dir = b.workDir
	cmd.Env = b.env
	return cmd
}

func (b *devBackend) Log(host string) ([]byte, error) {
	return os.ReadFile(filepath.Join(b.cluster.Dir, "log", host+".log"))
}

func (b *devBackend) Machine(node string) hardware.Machine {
	return hardware.Machine{Root: filepath.Join(b.cluster.Dir, "noded", node, "host")}
}

func (b *devBackend) dev(verb string, args ...string) error {
	if out, err := b.cluster.Muster(append([]string{"dev", verb, "--dir", b.cluster.Dir}, args...)...); err != nil {
		return fmt.Errorf("muster dev %s %v: %w\n%s", verb, args, err, out)
	}
	return nil
}

// target returns the argument of muster dev kill for a controller, or for a node with the given prefix.
func target(host, nodePrefix string) string {
	if slices.Contains(nodes, host) {
		return nodePrefix + host
	}
	return "ctld/" + host
}

func (b *devBackend) PowerOff(host string) error { return b.dev("kill", target(host, "node/")) }

func (b *devBackend) PowerOn(host string) error { return b.dev("start", target(host, "node/")) }

func (b *devBackend) RestartDaemon(host string) error {
	if err := b.dev("kill", target(host, "noded/")); err != nil {
		return err
	}
	return b.dev("start", target(host, "noded/"))
}

func (b *devBackend) SignalController(host string, signal syscall.Signal) error {
	return syscall.Kill(b.cluster.PID(host), signal)
}

func (b *devBackend) ControlNoded(verb, node string) error { return b.dev(verb, "noded/"+node) }

func (b *devBackend) SetConnected(node string, connected bool) error {
	return b.setFault(node, "silent", !connected)
}

func (b *devBackend) SetMountStalled(node string, stalled bool) error {
	return b.setFault(node, "mount-hang", stalled)
}

func (b *devBackend) setFault(node, kind string, on bool) error {
	if !on {
		kind = "clear"
	}
	return b.dev("fault", "--node", node, kind)
}
