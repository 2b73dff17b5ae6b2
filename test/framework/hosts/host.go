//go:build full

package hosts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const bootTimeout = 3 * time.Minute

// launchScript runs in a new mount namespace, so that the root file system is unmounted whenever the
// host ends. Its arguments are the image, the host's directory and systemd-nspawn's options. It
// first waits until it has been moved to the host's cgroups.
const launchScript = `read -r _
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/root" || exit
root=$2/root
shift 2
exec systemd-nspawn --directory="$root" "$@"`

// afterBootScript undoes two restrictions that a real host does not have. systemd-nspawn mounts the
// cgroup v1 controllers read-only, and covers parts of /proc and /sys, after which the kernel refuses
// to mount them in the user namespaces of container jobs.
const afterBootScript = `set -e
for dir in $(findmnt --noheadings --list --types cgroup --output TARGET); do
	mount -o remount,bind,rw "$dir"
done
mkdir -p /run/uncovered/proc /run/uncovered/sys
mount -t proc proc /run/uncovered/proc
mount -t sysfs sysfs /run/uncovered/sys`

// Host is a container that runs systemd. Commands may run concurrently, but not during PowerOn or
// PowerOff.
type Host struct {
	Name    string
	Address string // IPv4 address in Subnet

	id      string // unique on this machine
	dir     string
	image   string
	mounts  []string // options of systemd-nspawn
	network *network

	nspawn  *exec.Cmd   // nil while the host is off
	systemd *os.Process // the host's PID 1
}

// createFiles creates the host's layer over the image. addresses is the content of /etc/hosts.
func (h *Host) createFiles(addresses string) error {
	for _, dir := range []string{"upper/etc", "work", "root"} {
		if err := os.MkdirAll(filepath.Join(h.dir, dir), 0o755); err != nil {
			return err
		}
	}
	return errors.Join(
		os.WriteFile(filepath.Join(h.dir, "upper/etc/hosts"), []byte(addresses), 0o644),
		os.WriteFile(filepath.Join(h.dir, "upper/etc/hostname"), []byte(h.Name+"\n"), 0o644),
	)
}

// PowerOn boots a host that is off, and returns when its enabled services have been started.
func (h *Host) PowerOn() error {
	// systemd-nspawn reports the PID of the host's systemd, and the end of the boot, as in sd_notify(3).
	socket := &net.UnixAddr{Net: "unixgram", Name: "@" + h.id}
	notifications, err := net.ListenUnixgram(socket.Net, socket)
	if err != nil {
		return err
	}
	defer notifications.Close()
	if err := h.launch(socket.Name); err != nil {
		return fmt.Errorf("boot %s: %w", h.Name, err)
	}
	if err := h.awaitBoot(notifications); err != nil {
		console, _ := os.ReadFile(filepath.Join(h.dir, "console.log"))
		return fmt.Errorf("boot %s: %w\n%s", h.Name, err, console)
	}
	_, err = h.Run(afterBootScript)
	return err
}

func (h *Host) launch(notifySocket string) error {
	console, err := os.Create(filepath.Join(h.dir, "console.log"))
	if err != nil {
		return err
	}
	defer console.Close()
	args := []string{
		"--mount", "sh", "-c", launchScript, "sh", h.image, h.dir,
		"--boot", "--register=no", "--keep-unit", "--notify-ready=yes", "--console=read-only",
		"--machine=" + h.id, "--hostname=" + h.Name, "--network-namespace-path=" + h.network.path(),
		"--resolv-conf=off", "--timezone=off", "--link-journal=no", "--system-call-filter=bpf @keyring",
	}
	cmd := exec.Command("unshare", append(args, h.mounts...)...)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+notifySocket)
	cmd.Stdout = console
	cmd.Stderr = console
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM} // SIGTERM halts the host
	proceed, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer proceed.Close()
	if err := cmd.Start(); err != nil {
		return err
	}
	h.nspawn = cmd
	if err := createCgroups(h.id, cmd.Process.Pid); err != nil {
		cmd.Process.Kill()
		return err
	}
	return nil
}

func (h *Host) awaitBoot(notifications *net.UnixConn) error {
	if err := notifications.SetReadDeadline(time.Now().Add(bootTimeout)); err != nil {
		return err
	}
	ready := false
	buf := make([]byte, 4096)
	for !ready || h.systemd == nil {
		n, err := notifications.Read(buf)
		if err != nil {
			return err
		}
		for line := range strings.SplitSeq(string(buf[:n]), "\n") {
			switch key, value, _ := strings.Cut(line, "="); key {
			case "READY":
				ready = true
			case "STOPPING":
				return errors.New("systemd-nspawn is exiting")
			case "X_NSPAWN_LEADER_PID":
				pid, err := strconv.Atoi(value)
				if err != nil {
					return err
				}
				h.systemd, _ = os.FindProcess(pid) // never fails on Unix
			}
		}
	}
	return nil
}

// PowerOff kills every process of the host at once. The host keeps its files.
func (h *Host) PowerOff() error {
	if h.nspawn == nil {
		return nil
	}
	if h.systemd != nil {
		h.systemd.Kill()
	} else {
		h.nspawn.Process.Kill()
	}
	h.nspawn.Wait()
	h.nspawn = nil
	h.systemd = nil
	return removeCgroups(h.id)
}

// Command returns a command that runs a bash script on the host, in a login shell of user and in
// that user's home directory.
func (h *Host) Command(ctx context.Context, user, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", strconv.Itoa(h.systemd.Pid),
		"setpriv", "--reuid", user, "--regid", user, "--init-groups", "--reset-env",
		"bash", "--login", "-c", "cd\n"+script)
	cmd.WaitDelay = time.Second // background processes may hold the output open
	return cmd
}

// Run runs a script as root; see RunAs.
func (h *Host) Run(script string) (string, error) {
	return h.RunAs("root", script)
}

// RunAs runs a script as Command does, for at most five minutes, and returns its combined stdout and
// stderr. An error includes the script and its output.
func (h *Host) RunAs(user, script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	out, err := h.Command(ctx, user, script).CombinedOutput()
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return string(out), fmt.Errorf("%s@%s: %s: %w\n%s", user, h.Name, script, err, out)
	}
	return string(out), nil
}

// PID returns the ID that the host's systemd has on this machine.
func (h *Host) PID() int { return h.systemd.Pid }
