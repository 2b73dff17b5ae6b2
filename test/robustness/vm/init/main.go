// Command init is PID 1 of the virtual machine that test/robustness/vm boots. It mounts the standard file
// systems, runs the test binaries in /tests, and powers off.
package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

func main() {
	if os.Getpid() != 1 { // on a host it would mount over /proc and power off
		fmt.Fprintln(os.Stderr, "init: refusing to run: not PID 1 of a test/robustness/vm virtual machine")
		os.Exit(2)
	}
	if err := setUpSystem(); err != nil {
		fmt.Println("init:", err)
	} else {
		runTests()
	}
	unix.Sync()
	unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// setUpSystem mounts the standard file systems, with cgroup v2 as the only cgroup hierarchy, and
// brings up the loopback interface.
func setUpSystem() error {
	for _, m := range []struct{ kind, at string }{
		{"proc", "/proc"}, {"sysfs", "/sys"}, {"devtmpfs", "/dev"}, {"tmpfs", "/dev/shm"},
		{"tmpfs", "/run"}, {"tmpfs", "/tmp"}, {"cgroup2", "/sys/fs/cgroup"}, {"devpts", "/dev/pts"},
	} {
		if err := os.MkdirAll(m.at, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(m.kind, m.at, m.kind, 0, ""); err != nil {
			return fmt.Errorf("mount %s: %w", m.at, err)
		}
	}
	if err := os.Chmod("/tmp", os.ModeSticky|0o777); err != nil {
		return err
	}
	if err := loadModules(); err != nil {
		return err
	}
	return enableLoopback()
}

// loadModules loads the kernel modules in the root directory.
func loadModules() error {
	modules, _ := filepath.Glob("/*.ko*") // the pattern is valid
	for _, module := range modules {
		if out, err := exec.Command("/sbin/insmod", module).CombinedOutput(); err != nil {
			return fmt.Errorf("load %s: %w: %s", module, err, out)
		}
	}
	return nil
}

// enableLoopback does the equivalent of `ip link set lo up`.
func enableLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	req, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	req.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, req)
}

// runTests runs each /tests/NAME.test with the arguments in NAME.args and prints its result. Each
// binary gets its own cgroup, like a daemon under systemd.
func runTests() {
	programs, err := filepath.Glob("/tests/*.test")
	if err != nil || len(programs) == 0 {
		fmt.Println("init: no test binaries found:", err)
		return
	}
	for _, p := range programs {
		args, err := os.ReadFile(strings.TrimSuffix(p, ".test") + ".args")
		if err != nil {
			fmt.Println("init:", err)
			return
		}
		name := filepath.Base(p)
		cgroup := filepath.Join("/sys/fs/cgroup", name)
		if err := os.Mkdir(cgroup, 0o755); err != nil {
			fmt.Println("init:", err)
			return
		}
		cmd := exec.Command(p, strings.Split(string(bytes.TrimSpace(args)), "\n")...)
		cmd.Env = []string{"PATH=/usr/bin:/bin", "HOME=/", "TMPDIR=/tmp"}
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stdout
		cmd.Dir = "/tmp"
		dir, err := os.Open(cgroup)
		if err != nil {
			fmt.Println("init:", err)
			return
		}
		cmd.SysProcAttr = &unix.SysProcAttr{UseCgroupFD: true, CgroupFD: int(dir.Fd())}
		err = cmd.Run()
		dir.Close()
		fmt.Printf("init: %s ended: %v\n", name, err)
	}
	fmt.Println("init: done")
}
