package sandbox

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/container"
)

// hostDevDir is the path of the host's /dev inside a container; see mountTerminalMultiplexer.
const hostDevDir = runtimeDir + "/dev"

// mountDevices builds the container's /dev from the host's devices that the job may use. That only
// keeps other jobs' devices out of sight: the job's cgroup enforces the restriction. laterMounts may
// add further files.
func (m mounter) mountDevices(devices *container.Devices, laterMounts []job.ContainerMount, privateIPC bool) error {
	// A host directory cannot be mounted as a whole if it contains any of these paths.
	differing := slices.Clone(devices.Denied)
	for _, entry := range laterMounts {
		differing = append(differing, entry.Target)
	}
	if err := m.tmpfs("/dev", "755"); err != nil {
		return err
	}
	if err := m.copyDeviceDir("/dev", devices.Denied, differing); err != nil {
		return err
	}
	// This step may lack some of the job's devices, but a step that joins the container may have them.
	for _, device := range devices.Granted {
		for _, file := range device.Files {
			if err := m.share(file); err != nil {
				return err
			}
		}
	}
	if !privateIPC {
		return nil
	}
	queues, err := m.resolve("/dev/mqueue")
	if err != nil {
		return err
	}
	return errors.Join(m.tmpfs("/dev/shm", "1777"), m.mountFileSystem("mqueue", queues, ""))
}

// copyDeviceDir reproduces the entries of a directory of the host's /dev.
func (m mounter) copyDeviceDir(dir string, denied, differing []string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	targetDir, err := m.resolve(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(targetDir, 0o755); err != nil {
		return err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		switch {
		case slices.Contains(denied, path):
		case path == "/dev/ptmx":
			err = os.Symlink(hostDevDir+"/ptmx", filepath.Join(targetDir, entry.Name()))
		case entry.Type() == fs.ModeSymlink:
			err = copySymlink(path, filepath.Join(targetDir, entry.Name()))
		case entry.IsDir() && path != "/dev/shm" && containsAny(path, differing):
			err = m.copyDeviceDir(path, denied, differing)
		case entry.IsDir(), isUsableDevice(path, entry):
			err = m.bind(path, path, "nofail") // devices can be unplugged at any time
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isUsableDevice reports whether a job has a use for a file in /dev. Consoles and disks are left out,
// because there are hundreds and each mount takes time.
func isUsableDevice(path string, entry fs.DirEntry) bool {
	isDisk := entry.Type() == fs.ModeDevice
	isConsole := path != "/dev/tty" && (strings.HasPrefix(path, "/dev/tty") || strings.HasPrefix(path, "/dev/vcs"))
	if isDisk || isConsole {
		return false
	}
	return unix.Access(path, unix.R_OK) == nil || unix.Access(path, unix.W_OK) == nil
}

// containsAny reports whether any of the paths lies below dir.
func containsAny(dir string, paths []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path, dir+"/") })
}

func copySymlink(from, to string) error {
	target, err := os.Readlink(from)
	if err != nil {
		return nil // removed since the directory was read
	}
	return os.Symlink(target, to)
}

// mountTerminalMultiplexer provides the target of the /dev/ptmx link. The container uses the host's
// /dev/pts, so that the terminal of srun --pty has a name. The kernel opens the host's ptmx only through
// a mount of its whole directory, in which the denied devices are then masked.
func (m mounter) mountTerminalMultiplexer(denied []string) error {
	if err := m.bind("/dev", hostDevDir); err != nil {
		return err
	}
	for _, path := range denied {
		name, isInDev := strings.CutPrefix(path, "/dev/")
		if _, err := os.Stat(path); err != nil || !isInDev {
			continue
		}
		if err := m.bind(os.DevNull, filepath.Join(hostDevDir, name), "nodev"); err != nil {
			return err
		}
	}
	return nil
}
