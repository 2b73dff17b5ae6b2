package machines

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// Directories of a Host.
const (
	Dir   = "/run/lab"       // the --dir of muster init and muster join
	Tools = "/usr/local/bin" // for the programs of vendors
)

// bootScript sets up the namespaces, and keeps them until its input ends. Its argument is the host's name. The kernel lets a
// container mount proc and sysfs only if they are visible in full somewhere, which /run/real provides.
const bootScript = `set -e
hostname "$1"
ip link set lo up
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/real/dev /run/real/sys /run/real/proc /run/etc/upper /run/etc/work
for dir in dev sys proc; do mount --rbind /$dir /run/real/$dir; done
umount -l /sys || true # or mountinfo would list the hidden cgroups; a user namespace forbids it
for dir in /dev /sys /proc/driver /usr/local/bin /usr/local/lib; do mount -t tmpfs -o mode=755 tmpfs $dir; done
for dir in dev/pts dev/shm sys/fs sys/kernel; do mkdir /$dir; mount --rbind /run/real/$dir /$dir; done
mkdir -p -m 711 /tmp/.muster # all hosts share /tmp, and those with the same name and data directory would remove each other's jobs' files here
mount -t tmpfs -o mode=711 tmpfs /tmp/.muster
cd /run/real/dev
cp -a null zero full random urandom tty fd stdin stdout stderr /dev
mknod -m 666 /dev/ptmx c 5 2
cd /run/real/sys
cp --parents devices/system/cpu/online devices/system/cpu/cpu*/topology/* /sys
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$1" >/etc/hosts
mount --make-rshared / # as systemd does
echo ready
read -r _`

// Host is a running Machine. As on Debian, its own name resolves to 127.0.1.1.
type Host struct {
	Name string
	Home string // the working directory of commands, which all users and hosts can write

	t          testing.TB
	pid        int // of the process that keeps the namespaces
	bin        string
	supervisor *exec.Cmd // runs the daemons; nil before the setup
}

// Boot starts a machine, on which nothing runs yet, until the test ends. It skips the test unless it runs as root.
func Boot(t testing.TB, name string, m *Machine) *Host {
	t.Helper()
	if os.Getuid() != 0 || exec.Command("unshare", "--mount", "--net", "--uts", "true").Run() != nil {
		t.Skip("needs root, with permission to create namespaces")
	}
	for _, program := range []string{"cc", "ip"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs the packages gcc and iproute2")
		}
	}
	h := &Host{Name: name, Home: cluster.SharedDir(t), t: t, bin: cluster.BinDir(t)}

	holder := exec.Command("unshare", "--mount", "--net", "--uts", "sh", "-c", bootScript, "sh", name)
	input, inputErr := holder.StdinPipe()
	output, outputErr := holder.StdoutPipe()
	holder.Stderr = holder.Stdout
	h.check(errors.Join(inputErr, outputErr, holder.Start()))
	h.pid = holder.Process.Pid
	t.Cleanup(func() {
		h.powerOff()
		input.Close()
		holder.Wait()
	})
	if line, _ := bufio.NewReader(output).ReadString('\n'); line != "ready\n" {
		t.Fatalf("boot %s: %s", name, line)
	}

	h.Add(m)
	h.check(BuildLibraries(h.Path("/usr/local/lib")))
	h.Root("ldconfig -X")
	return h
}

func (h *Host) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("%s: %v", h.Name, err)
	}
}

// Path returns the path at which the test can reach a file of the host.
func (h *Host) Path(name string) string { return fmt.Sprintf("/proc/%d/root%s", h.pid, name) }

// Write creates or replaces an executable file.
func (h *Host) Write(name, text string) {
	h.t.Helper()
	h.Add(&Machine{Files: map[string]string{name: text}})
}

// Add creates or replaces the files of m, as a driver does when it is loaded.
func (h *Host) Add(m *Machine) {
	h.t.Helper()
	h.check(m.Install(h.Path("")))
}

// Connect puts other hosts on a network with h, where they resolve each other's names and share its Home.
func (h *Host) Connect(others ...*Host) {
	h.t.Helper()
	h.Root("ip link add eth0 type bridge")
	for i, other := range others {
		h.Root(fmt.Sprintf("ip link add port%d up master eth0 type veth peer name eth0 netns %d", i, other.pid))
		other.Home = h.Home
	}
	all := append([]*Host{h}, others...)
	for i, host := range all {
		host.Root(fmt.Sprintf("ip address add 10.77.0.%d/24 dev eth0; ip link set eth0 up", i+1))
		for k, peer := range all {
			if peer != host {
				host.Root(fmt.Sprintf("echo 10.77.0.%d %s >>/etc/hosts", k+1, peer.Name))
			}
		}
	}
}

func (h *Host) command(ctx context.Context, user, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "--target", strconv.Itoa(h.pid), "--mount", "--net", "--uts",
		"sh", "-c", `cd "$HOME" && exec setpriv --reuid "$USER" --regid "$(id -g "$USER")" --init-groups bash -e -c "$0"`, script)
	cmd.Env = []string{"PATH=" + h.bin + ":" + Tools + ":/usr/sbin:/usr/bin:/sbin:/bin", "HOME=" + h.Home, "USER=" + user, "MUSTER_SOCKET=" + Dir + "/agent.sock"}
	cmd.WaitDelay = time.Second
	return cmd
}

// commandTimeout is generous, because the test's host may be loaded.
const commandTimeout = 4 * time.Minute

// Try runs a bash script as a user, up to the first command that fails.
func (h *Host) Try(user, script string) cluster.Output {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := h.command(ctx, user, script)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.Run() // the exit code tells
	return cluster.Output{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
}

// Root runs a script that must succeed as root, and returns its output without surrounding space.
func (h *Host) Root(script string) string {
	h.t.Helper()
	return h.run("root", script)
}

// User is like Root for an ordinary user.
func (h *Host) User(script string) string {
	h.t.Helper()
	return h.run(cluster.OrdinaryUser(h.t), script)
}

func (h *Host) run(user, script string) string {
	h.t.Helper()
	out := h.Try(user, script)
	if out.Code != 0 {
		h.t.Fatalf("%s@%s: %s: exit code %d\n%s%s", user, h.Name, script, out.Code, out.Stdout, out.Stderr)
	}
	return strings.TrimSpace(out.Stdout)
}

// Opens runs a job with the given options of srun, and returns the device files that it can open among those matching patterns.
func (h *Host) Opens(options, patterns string) []string {
	h.t.Helper()
	const script = `for f in %s; do if head -c0 $f 2>&1 | grep -q "No such device"; then echo $f; fi; done`
	return strings.Fields(h.User(fmt.Sprintf("srun %s sh -c '"+script+"'", options, patterns)))
}
