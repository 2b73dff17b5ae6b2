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
	"sync/atomic"
	"syscall"
	"time"
)

// bootTimeout limits a boot and a shutdown.
const bootTimeout = 3 * time.Minute

// haltSignal is SIGRTMIN+4, which makes systemd stop all units and power off.
const haltSignal = syscall.Signal(38)

// Host is a container that runs systemd. Commands may run at any time, and fail while the host is off.
// Only one goroutine at a time may switch the host on or off.
type Host struct {
	Name    string
	Address string // IPv4 address in Subnet

	id        string // unique on this machine
	disk      disk
	addresses string // content of /etc/hosts
	network   *network
	bridge    *network
	port      string // the bridge's end of the host's link

	nspawn  *exec.Cmd                  // nil while the host is off
	systemd atomic.Pointer[os.Process] // the host's PID 1
}

// ResetDisk discards every change to the files of a host that is off, as a diskless host does when it
// loses power. It then runs a bash script as root on the clean files, without booting.
func (h *Host) ResetDisk(setup string) error {
	if h.nspawn != nil {
		return fmt.Errorf("reset the disk of %s: the host is on", h.Name)
	}
	if err := h.disk.create(map[string]string{"etc/hosts": h.addresses, "etc/hostname": h.Name + "\n"}); err != nil {
		return err
	}
	if setup == "" {
		return nil
	}
	return h.disk.run(h.id, setup)
}

// PowerOn boots a host that is off, and returns when its enabled services have been started.
func (h *Host) PowerOn() error {
	if err := h.BeginBoot(); err != nil {
		return err
	}
	return h.AwaitBoot()
}

// BeginBoot is like PowerOn, but returns as soon as the host can run commands.
func (h *Host) BeginBoot() error {
	if h.nspawn != nil {
		return fmt.Errorf("boot %s: the host is on", h.Name)
	}
	// systemd-nspawn reports the PID of the host's systemd as in sd_notify(3).
	socket := &net.UnixAddr{Net: "unixgram", Name: "@" + h.id}
	notifications, err := net.ListenUnixgram(socket.Net, socket)
	if err != nil {
		return err
	}
	defer notifications.Close()
	if err := h.launch(socket.Name); err != nil {
		return h.bootError(err)
	}
	systemd, err := awaitInit(notifications)
	if err != nil {
		return h.bootError(err)
	}
	h.systemd.Store(systemd)
	return h.awaitState("starting|running|degraded")
}

// AwaitBoot returns when every enabled service and mount of the host has started or failed.
func (h *Host) AwaitBoot() error { return h.awaitState("running|degraded") }

// awaitState waits until systemctl is-system-running prints one of the states, which "|" separates.
func (h *Host) awaitState(states string) error {
	ctx, cancel := context.WithTimeout(context.Background(), bootTimeout)
	defer cancel()
	script := "until [[ $(systemctl is-system-running) == @(" + states + ") ]]; do sleep 0.25; done"
	if err := h.Command(ctx, "root", script).Run(); err != nil {
		return h.bootError(err)
	}
	return nil
}

func (h *Host) bootError(err error) error {
	return fmt.Errorf("boot %s: %w\n%s", h.Name, err, h.Console())
}

// Console returns what the host has printed on its console since it was last switched on.
func (h *Host) Console() string {
	text, err := os.ReadFile(h.consolePath())
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func (h *Host) consolePath() string { return filepath.Join(h.disk.dir, "console.log") }

func (h *Host) launch(notifySocket string) error {
	console, err := os.Create(h.consolePath())
	if err != nil {
		return err
	}
	defer console.Close()
	cmd := h.disk.nspawn(h.id, "--boot", "--console=read-only", "--hostname="+h.Name,
		"--network-namespace-path="+h.network.path(), "--capability=CAP_NET_ADMIN", "--system-call-filter=bpf @keyring")
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+notifySocket)
	cmd.Stdout = console
	cmd.Stderr = console
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM} // SIGTERM halts the host
	if err := startInCgroups(cmd, h.id); err != nil {
		return err
	}
	h.nspawn = cmd
	return nil
}

// awaitInit returns the first process of a container, once systemd-nspawn has started it.
func awaitInit(notifications *net.UnixConn) (*os.Process, error) {
	if err := notifications.SetReadDeadline(time.Now().Add(bootTimeout)); err != nil {
		return nil, err
	}
	var pid int
	ready := false
	buf := make([]byte, 4096)
	for !ready || pid == 0 {
		n, err := notifications.Read(buf)
		if err != nil {
			return nil, err
		}
		for line := range strings.SplitSeq(string(buf[:n]), "\n") {
			switch key, value, _ := strings.Cut(line, "="); key {
			case "READY":
				ready = true
			case "STOPPING":
				return nil, errors.New("systemd-nspawn is exiting")
			case "X_NSPAWN_LEADER_PID":
				if pid, err = strconv.Atoi(value); err != nil {
					return nil, err
				}
			}
		}
	}
	return os.FindProcess(pid)
}

// PowerOff kills every process of the host at once. The host keeps its files.
func (h *Host) PowerOff() error {
	if h.nspawn == nil {
		return nil
	}
	if systemd := h.systemd.Swap(nil); systemd != nil {
		systemd.Kill()
	} else {
		h.nspawn.Process.Kill()
	}
	return h.awaitExit()
}

// Shutdown stops the host's services and unmounts its file systems, as poweroff(8) does, and returns
// when the host is off.
func (h *Host) Shutdown() error {
	systemd := h.systemd.Swap(nil)
	if systemd == nil {
		return fmt.Errorf("shut down %s: the host is off", h.Name)
	}
	if err := systemd.Signal(haltSignal); err != nil {
		return errors.Join(fmt.Errorf("shut down %s: %w", h.Name, err), h.awaitExit())
	}
	return h.awaitShutdown(systemd)
}

func (h *Host) awaitShutdown(systemd *os.Process) error {
	cutPower := time.AfterFunc(bootTimeout, func() { systemd.Kill() })
	err := h.awaitExit()
	if !cutPower.Stop() {
		return fmt.Errorf("shut down %s: still on after %v\n%s", h.Name, bootTimeout, h.Console())
	}
	return err
}

// AwaitReboot waits until a program on the host has shut it down, and then calls PowerOn, as firmware would.
func (h *Host) AwaitReboot() error {
	systemd := h.systemd.Swap(nil)
	if systemd == nil {
		return fmt.Errorf("wait for the reboot of %s: the host is off", h.Name)
	}
	if err := h.awaitShutdown(systemd); err != nil {
		return err
	}
	return h.PowerOn()
}

// Reboot calls Shutdown and PowerOn.
func (h *Host) Reboot() error {
	if err := h.Shutdown(); err != nil {
		return err
	}
	return h.PowerOn()
}

func (h *Host) awaitExit() error {
	h.nspawn.Wait()
	h.nspawn = nil
	return RemoveCgroups(h.id)
}

// Disconnect makes the network drop all packets from and to the host. Its link stays up.
func (h *Host) Disconnect() error { return h.bridge.configure("link set " + h.port + " nomaster") }

// Reconnect undoes Disconnect.
func (h *Host) Reconnect() error { return h.bridge.configure("link set " + h.port + " master br0") }

// Command returns a command that runs a bash script on the host, in a login shell of user and in
// that user's home directory.
func (h *Host) Command(ctx context.Context, user, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", strconv.Itoa(h.PID()),
		"setpriv", "--reuid", user, "--regid", user, "--init-groups", "--reset-env",
		"bash", "--login", "-c", "cd\n"+script)
	cmd.WaitDelay = time.Second // background processes may hold the output open
	if h.PID() == 0 {
		cmd.Err = errors.New("the host is off")
	}
	return cmd
}

// Run runs a script as root; see RunAs.
func (h *Host) Run(script string) (string, error) {
	return h.RunAs("root", script)
}

// RunAs runs a script as Command does, for at most five minutes, and returns its combined stdout and
// stderr. An error includes the script and its output.
func (h *Host) RunAs(user, script string) (string, error) { return h.RunWithInput(user, script, "") }

// RunWithInput is like RunAs with a standard input. Secrets belong there, because the host's users can see the script.
func (h *Host) RunWithInput(user, script, input string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := h.Command(ctx, user, script)
	if input != "" {
		cmd.Stdin = strings.NewReader(input)
	}
	out, err := cmd.CombinedOutput()
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return string(out), fmt.Errorf("%s@%s: %s: %w\n%s", user, h.Name, script, err, out)
	}
	return string(out), nil
}

// PID returns the ID that the host's systemd has on this machine, or 0 while the host is off.
func (h *Host) PID() int {
	if systemd := h.systemd.Load(); systemd != nil {
		return systemd.Pid
	}
	return 0
}
