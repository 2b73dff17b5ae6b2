package sandbox

import (
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"muster/internal/atomicfile"
	"muster/job"
	"muster/noded/container"
	"muster/noded/container/cdi"
)

// hostFiles are mounted read-only if the host has them, so that names resolve as on the host.
var hostFiles = []string{"/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/etc/machine-id"}

// Muster's programs that containers get besides container.Program.
const (
	adminProgram    = "muster"
	shepherdProgram = "muster-shepherd"
	commandsProgram = "muster-cmds" // the target of the symbolic links that provide Slurm's commands
)

// mountUserFiles mounts, in this order, the home directory, the site's and the user's mounts, and the job's own files.
func (m mounter) mountUserFiles(spec *container.Spec, s *settings) error {
	if s.MountHome {
		if err := m.mountHome(spec, s); err != nil {
			return err
		}
	}
	for _, entry := range s.Mounts {
		if err := m.mount(entry); err != nil {
			return fmt.Errorf("--container-mounts: %w", err)
		}
	}
	for _, path := range spec.SharedPaths {
		if err := m.share(path); err != nil {
			return err
		}
	}
	if dir := os.Getenv("PMIX_SERVER_TMPDIR"); filepath.IsAbs(dir) { // scripts test for the mount of enroot's hook
		if err := m.bind(dir, dir, "nofail"); err != nil {
			return err
		}
	}
	if spec.Probe == nil { // a probe runs nothing in its empty image
		if err := m.checkLoader(filepath.Join(spec.BinDir, container.Program)); err != nil {
			return err
		}
	}
	return errors.Join(m.mountPrograms(spec.BinDir), m.mountTerminalMultiplexer(spec.Devices.Denied))
}

// pathsToCreate returns the files and mount points that a container may need to add to its image.
func pathsToCreate(spec *container.Spec, edits *cdi.Edits) []string {
	paths := append([]string{passwdFile, homeDir(spec), "/var/run"}, spec.SharedPaths...)
	if len(edits.Mounts) > 0 {
		paths = append(paths, driverConfig)
	}
	for _, entry := range slices.Concat(edits.Mounts, spec.Site.Mounts, spec.Options.Mounts) {
		paths = append(paths, entry.Target)
	}
	return paths
}

// mountSystem mounts the same system directories as enroot, except /dev.
func (m mounter) mountSystem(cgroups []job.ContainerMount) error {
	err := errors.Join(
		m.bind("/proc", "/proc"),
		m.bind("/sys", "/sys", "ro"),
		m.tmpfs("/tmp", "1777"),
		m.tmpfs("/run", "755"),
	)
	for _, dir := range []string{"/var/run", "/var/lock"} { // most images link them into /run
		if path, _ := m.resolve(dir); path != filepath.Join(m.root, "run") {
			err = errors.Join(err, m.mount(job.ContainerMount{Source: job.MountTmpfs, Target: dir, Flags: []string{"nosuid", "mode=755", "nofail"}}))
		}
	}
	for _, path := range hostFiles {
		err = errors.Join(err, m.bind(path, path, "ro", "nofail"))
	}
	for _, entry := range cgroups {
		err = errors.Join(err, m.mount(entry))
	}
	return err
}

// createVolumes creates the image's volumes. In a read-only container, a mount of each on itself keeps it writable.
// Programs can often run without them, so errors are left for them to report.
func (m mounter) createVolumes(volumes []string, s *settings) {
	for _, dir := range volumes {
		m.createDir(dir)
		if path, err := m.resolve(dir); err == nil && !s.Writable {
			m.bind(path, dir)
		}
	}
}

const localTime = "/etc/localtime"

// copyTimeZone gives the container the time zone of the host, whose root directory is hostRoot. A mount would
// keep packages from replacing the file. The container can run without it, so errors are ignored.
func (m mounter) copyTimeZone(hostRoot string) {
	zone, err := os.Readlink(filepath.Join(hostRoot, localTime))
	if err != nil {
		return // as with enroot, only a link is copied
	}
	if !filepath.IsAbs(zone) {
		zone = filepath.Join("/etc", zone)
	}
	etc, etcErr := m.resolve("/etc")
	path, pathErr := m.resolve(zone)
	if etcErr != nil || pathErr != nil {
		return
	}
	if _, err := os.Stat(path); err != nil {
		data, err := os.ReadFile(filepath.Join(hostRoot, zone))
		if err != nil || os.MkdirAll(filepath.Dir(path), 0o755) != nil || atomicfile.Write(path, data, 0o644) != nil {
			return
		}
	}
	link := filepath.Join(etc, filepath.Base(localTime))
	if old, _ := os.Readlink(link); old != zone && os.Symlink(zone, link+".new") == nil {
		os.Rename(link+".new", link)
	}
}

// homeDir returns the user's home directory on the host.
func homeDir(spec *container.Spec) string {
	home := os.Getenv("HOME")
	// An srun inside a container with --container-remap-root passes on that container's HOME.
	isInherited := home == rootHome && spec.User.UID != 0
	if !filepath.IsAbs(home) || isInherited {
		return spec.User.Home
	}
	return home
}

// rootHome is the home directory inside a container with --container-remap-root.
const rootHome = "/root"

// containerHome returns the user's home directory inside the container.
func containerHome(spec *container.Spec, s *settings) string {
	if s.RemapRoot {
		return rootHome
	}
	return homeDir(spec)
}

// mountHome mounts the home directory. A node that lacks it is an error only with an explicit
// --container-mount-home.
func (m mounter) mountHome(spec *container.Spec, s *settings) error {
	home := homeDir(spec)
	info, err := os.Stat(home)
	if err == nil && info.IsDir() && filepath.Clean(home) != "/" {
		return m.bind(home, containerHome(spec, s), "nosuid")
	}
	if spec.Options.MountHome == job.Yes {
		return fmt.Errorf("--container-mount-home: %q is not a usable home directory on this node; set HOME, or use --no-container-mount-home", home)
	}
	return nil
}

// share makes a host path appear at the same path, unless it is missing or already there.
func (m mounter) share(path string) error {
	onHost, err := os.Stat(path)
	if err != nil {
		return nil
	}
	target, err := m.resolve(path)
	if err != nil {
		return err
	}
	if inside, err := os.Stat(target); err == nil && os.SameFile(onHost, inside) {
		return nil
	}
	return m.bind(path, path)
}

// checkLoader returns an error if program is linked dynamically, as by a plain go install, and the container lacks its loader.
func (m mounter) checkLoader(program string) error {
	f, err := elf.Open(program)
	if err != nil {
		return err
	}
	defer f.Close()
	section := f.Section(".interp")
	if section == nil {
		return nil
	}
	name, err := section.Data()
	if err != nil {
		return fmt.Errorf("read %s: %w", program, err)
	}
	loader := unix.ByteSliceToString(name)
	path, err := m.resolve(loader)
	if err != nil {
		return err
	}
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("%s was built with cgo and needs %s, which the image lacks; build Muster with make build, or with CGO_ENABLED=0", program, loader)
	}
	return nil
}

// mountPrograms provides Muster's programs, which are statically linked, in container.BinDir. It leaves
// out the other files in hostDir, which may be /usr/bin.
func (m mounter) mountPrograms(hostDir string) error {
	if err := m.tmpfs(runtimeDir, "755"); err != nil {
		return err
	}
	err := m.bind(filepath.Join(hostDir, container.Program), filepath.Join(container.BinDir, container.Program), "ro")
	if err != nil {
		return err
	}
	binDir, err := m.resolve(container.BinDir)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(hostDir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name := entry.Name()
		path := filepath.Join(hostDir, name)
		switch {
		case name == adminProgram, name == shepherdProgram, name == commandsProgram:
			err = m.bind(path, filepath.Join(container.BinDir, name), "ro")
		case entry.Type() == os.ModeSymlink && isCommandLink(path):
			err = os.Symlink(commandsProgram, filepath.Join(binDir, name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isCommandLink(path string) bool {
	target, err := os.Readlink(path)
	return err == nil && filepath.Base(target) == commandsProgram
}
