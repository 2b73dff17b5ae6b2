package bundle

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	oci "github.com/opencontainers/runtime-spec/specs-go"

	"muster/job"
	"muster/noded/container"
	"muster/noded/container/cdi"
)

// initPath is the path of muster-user-helper inside the container.
const initPath = "/.muster/init"

// readConfig reads a bundle's configuration and makes its host paths absolute. The Root, Process, Linux
// and Hooks of the result are not nil.
func readConfig(bundle string) (*oci.Spec, error) {
	if _, err := os.Stat(bundle); err != nil {
		return nil, fmt.Errorf("%w; the bundle must be a directory that you can read on every node of the job", err)
	}
	path := filepath.Join(bundle, configFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the bundle has no %s; create it with `runc spec --rootless`, or use --container-image for an image", configFile)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; an OCI bundle is a directory with a readable %s; use --container-image for an image", err, configFile)
	}
	config := new(oci.Spec)
	if err := json.Unmarshal(data, config); err != nil {
		return nil, fmt.Errorf("parse %s: %w", path, err)
	}
	if config.Root == nil || config.Root.Path == "" {
		return nil, fmt.Errorf("%s does not set root.path; set it to the directory of the root file system", path)
	}
	config.Root.Path = absolutePath(bundle, config.Root.Path)
	if _, err := os.Stat(config.Root.Path + "/"); err != nil {
		return nil, fmt.Errorf("%w; unpack the root file system there, or correct root.path in %s", err, path)
	}
	for i, mount := range config.Mounts {
		if isBind(mount) {
			config.Mounts[i].Source = absolutePath(bundle, mount.Source)
		}
	}
	config.Process = cmp.Or(config.Process, &oci.Process{})
	config.Linux = cmp.Or(config.Linux, &oci.Linux{})
	config.Hooks = cmp.Or(config.Hooks, &oci.Hooks{})
	return config, nil
}

func absolutePath(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

func isBind(mount oci.Mount) bool {
	return mount.Type == "bind" || slices.Contains(mount.Options, "bind") || slices.Contains(mount.Options, "rbind")
}

func hasNamespace(config *oci.Spec, kind oci.LinuxNamespaceType) bool {
	return slices.ContainsFunc(config.Linux.Namespaces, func(ns oci.LinuxNamespace) bool { return ns.Type == kind })
}

// adaptConfig removes the settings that the job determines, and makes init the container's process.
// rootless is true if runc runs in a user namespace that maps only root.
func adaptConfig(config *oci.Spec, rootless bool) {
	config.Root.Path = rootDir

	process := config.Process
	process.Args = []string{initPath, Command, initStage}
	process.Cwd = cmp.Or(process.Cwd, "/")
	process.Terminal = false // with --pty, the standard streams are a terminal already
	process.ConsoleSize = nil
	process.Rlimits = nil
	process.OOMScoreAdj = nil
	if rootless {
		process.User = oci.User{}
	}

	linux := config.Linux
	linux.CgroupsPath = ""
	linux.Resources = nil
	linux.UIDMappings = nil
	linux.GIDMappings = nil
	// The launcher provides the user namespace. Containers use the host's network, as in Slurm.
	linux.Namespaces = slices.DeleteFunc(linux.Namespaces, func(ns oci.LinuxNamespace) bool {
		return ns.Type == oci.UserNamespace || ns.Type == oci.NetworkNamespace
	})
	maps.DeleteFunc(linux.Sysctl, func(name, _ string) bool { return strings.HasPrefix(name, "net.") })

	var mounts []oci.Mount
	for _, mount := range config.Mounts {
		switch {
		case mount.Type == "cgroup" || mount.Type == "cgroup2":
			continue // the host's /sys includes the cgroups
		case mount.Type == "sysfs":
			// Mounting a new sysfs requires privileges over the network namespace.
			mount = bindMount("/sys", mount.Destination, "nosuid", "nodev", "noexec", "ro")
		case mount.Type == "proc" && !hasNamespace(config, oci.PIDNamespace):
			mount = bindMount("/proc", mount.Destination)
		case mount.Type == "mqueue" && !hasNamespace(config, oci.IPCNamespace):
			continue
		case rootless:
			mount.Options = slices.DeleteFunc(mount.Options, func(option string) bool {
				return strings.HasPrefix(option, "uid=") || strings.HasPrefix(option, "gid=")
			})
		}
		mounts = append(mounts, mount)
	}
	config.Mounts = mounts
}

func bindMount(source, destination string, options ...string) oci.Mount {
	return oci.Mount{Source: source, Destination: destination, Type: "bind", Options: append([]string{"rbind"}, options...)}
}

// addJobMounts mounts the job's files and Muster's programs. self is the path of this program.
func addJobMounts(config *oci.Spec, spec *container.Spec, self string) {
	paths := slices.Sorted(slices.Values(spec.SharedPaths)) // directories precede their contents
	var last string
	for _, path := range paths {
		isCovered := last != "" && strings.HasPrefix(path+"/", last+"/")
		if _, err := os.Stat(path); err == nil && !isCovered {
			config.Mounts = append(config.Mounts, bindMount(path, path))
			last = path
		}
	}
	if spec.BinDir != "" {
		config.Mounts = append(config.Mounts, bindMount(spec.BinDir, container.BinDir, "ro"))
	}
	config.Mounts = append(config.Mounts, bindMount(self, initPath, "ro"))
}

// addDevices mounts the job's GPUs and RDMA devices, and applies their CDI edits.
func addDevices(config *oci.Spec, devices container.Devices, edits *cdi.Edits) {
	files, _ := filepath.Glob("/dev/infiniband/*")
	for _, device := range devices.Granted {
		files = append(files, device.Files...)
	}
	if len(devices.Granted) > 0 {
		files = append(files, cdi.ControlFiles()...) // for nodes without CDI specifications
	}
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		info, err := os.Stat(file)
		if err == nil && !info.IsDir() && !slices.Contains(devices.Denied, file) {
			config.Mounts = append(config.Mounts, bindMount(file, file))
		}
	}
	for _, mount := range edits.Mounts {
		converted := oci.Mount{Source: mount.Source, Destination: mount.Target, Type: "tmpfs", Options: mount.Flags}
		if mount.Source != job.MountTmpfs {
			converted = bindMount(mount.Source, mount.Target, mount.Flags...)
		}
		config.Mounts = append(config.Mounts, converted)
	}
	hooks := config.Hooks
	hooks.CreateRuntime = append(hooks.CreateRuntime, edits.Hooks.CreateRuntime...)
	hooks.CreateContainer = append(hooks.CreateContainer, edits.Hooks.CreateContainer...)
	hooks.StartContainer = append(hooks.StartContainer, edits.Hooks.StartContainer...)
	hooks.Poststart = append(hooks.Poststart, edits.Hooks.Poststart...)
	hooks.Poststop = append(hooks.Poststop, edits.Hooks.Poststop...)
}

// addConsole gives the terminal on standard input a name in the container, for ttyname(3).
func addConsole(config *oci.Spec) {
	if path, err := os.Readlink("/proc/self/fd/0"); err == nil {
		config.Mounts = append(config.Mounts, bindMount(path, "/dev/console"))
	}
}

// mergeEnv returns the task's environment. The job's variables override the bundle's, as in Slurm, but
// PATH ends with the bundle's directories and Muster's programs.
func mergeEnv(bundleEnv, jobEnv []string) []string {
	values := map[string]string{}
	var path []string
	for _, entry := range slices.Concat(bundleEnv, jobEnv) {
		name, value, _ := strings.Cut(entry, "=")
		values[name] = value
		if name == "PATH" {
			path = appendMissing(filepath.SplitList(value), path)
		}
	}
	if len(path) == 0 {
		path = filepath.SplitList(systemPath)
	}
	values["PATH"] = strings.Join(appendMissing(path, []string{container.BinDir}), ":")

	var env []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		env = append(env, name+"="+values[name])
	}
	return env
}

func appendMissing(list, more []string) []string {
	for _, item := range more {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
