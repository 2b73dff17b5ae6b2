package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"muster/job"
	"muster/noded/container"
	"muster/noded/container/image"
)

// effectiveVariables are the ENROOT_* variables that take effect in both a step and the enroot command, or that enroot
// itself uses in only one of them.
var effectiveVariables = []string{
	"ENROOT_CONFIG_PATH", "ENROOT_MOUNT_HOME", "ENROOT_REMAP_ROOT", "ENROOT_ROOTFS_WRITABLE",
	"ENROOT_UNSHARE_NET", "ENROOT_UNSHARE_IPC", "ENROOT_UNSHARE_UTS", "ENROOT_FORCE_OVERRIDE",
}

// EnrootSwitch interprets the value of a variable such as ENROOT_REMAP_ROOT. As in enroot, anything that does not spell
// "no" or "false" is a yes.
func EnrootSwitch(value string) job.TriState {
	switch value {
	case "":
		return job.Default
	case "n", "no", "N", "No", "NO", "f", "F", "false", "False", "FALSE":
		return job.No
	}
	return job.Yes
}

// applyEnrootVariables takes the choices that options leave open from enroot's variables.
func applyEnrootVariables(options *job.Container, getenv func(string) string) {
	choose := func(option *job.TriState, variable string) {
		if *option == job.Default {
			*option = EnrootSwitch(getenv(variable))
		}
	}
	choose(&options.MountHome, "ENROOT_MOUNT_HOME")
	choose(&options.RemapRoot, "ENROOT_REMAP_ROOT")
	choose(&options.Writable, "ENROOT_ROOTFS_WRITABLE")
	options.UnshareNet = options.UnshareNet || EnrootSwitch(getenv("ENROOT_UNSHARE_NET")) == job.Yes
	options.UnshareIPC = options.UnshareIPC || EnrootSwitch(getenv("ENROOT_UNSHARE_IPC")) == job.Yes
	options.UnshareUTS = options.UnshareUTS || EnrootSwitch(getenv("ENROOT_UNSHARE_UTS")) == job.Yes
}

// IgnoredVariablesWarning returns a warning that names the ENROOT_* variables in env that have no effect, or "" if there
// are none. handled names those that the caller applies.
func IgnoredVariablesWarning(env []string, handled ...string) string {
	var ignored []string
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		takesEffect := slices.Contains(effectiveVariables, name) || slices.Contains(handled, name)
		if strings.HasPrefix(name, "ENROOT_") && value != "" && !takesEffect {
			ignored = append(ignored, name)
		}
	}
	if len(ignored) == 0 {
		return ""
	}
	slices.Sort(ignored)
	return "ignoring " + strings.Join(ignored, ", ") + ": Muster's containers have no such setting"
}

// loadEnrootConfig adds the variables and mounts of the user's enroot configuration to spec. It returns warnings about
// the settings that have no effect.
func loadEnrootConfig(spec *container.Spec) (warnings []string) {
	if warning := IgnoredVariablesWarning(os.Environ()); warning != "" {
		warnings = append(warnings, warning)
	}
	forEachFile := func(subdir, suffix string, use func(file string) error) {
		dir := filepath.Join(image.EnrootConfigDir(), subdir)
		entries, err := os.ReadDir(dir)
		// HOME may be a directory that the user cannot search, which enroot also takes for an empty configuration.
		if _, statErr := os.Stat(dir); err != nil && statErr == nil {
			warnings = append(warnings, fmt.Sprintf("ignoring %s: %v", dir, errors.Unwrap(err)))
		}
		for _, entry := range entries {
			file := filepath.Join(dir, entry.Name())
			info, err := os.Stat(file)
			if !strings.HasSuffix(file, suffix) || strings.HasPrefix(entry.Name(), ".") || errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err == nil && info.Mode().IsRegular() {
				err = use(file)
			}
			if err != nil {
				warnings = append(warnings, fmt.Sprintf("ignoring %s: %v", file, err))
			}
		}
	}
	forEachFile("environ.d", ".env", func(file string) error {
		data, err := os.ReadFile(file)
		spec.UserEnv = append(spec.UserEnv, image.ParseEnvironment(string(data))...)
		return err
	})
	forEachFile("mounts.d", ".fstab", func(file string) error {
		data, err := os.ReadFile(file)
		for line := range strings.Lines(image.ExpandVariables(string(data))) {
			fields := strings.Fields(line)
			if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
				continue
			}
			if mount, err := parseFstabEntry(fields); err != nil {
				warnings = append(warnings, fmt.Sprintf("ignoring a mount in %s: %v", file, err))
			} else {
				spec.Site.Mounts = append(spec.Site.Mounts, mount)
			}
		}
		return err
	})
	var hooks []string
	forEachFile("hooks.d", ".sh", func(file string) error {
		hooks = append(hooks, file)
		return nil
	})
	if len(hooks) > 0 {
		warnings = append(warnings, "ignoring "+strings.Join(hooks, ", ")+": enroot's hooks do not run; use environ.d, mounts.d or --task-prolog")
	}
	return warnings
}

// fstabEscapes decodes the escapes of fstab(5).
var fstabEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`, `\\`, `\`)

// parseFstabEntry parses the fields of a line in enroot's variant of fstab(5): SOURCE [TARGET [[TYPE] OPTIONS]]. It accepts
// bind mounts, tmpfs and x-detach.
func parseFstabEntry(fields []string) (job.ContainerMount, error) {
	m := job.ContainerMount{Source: fstabEscapes.Replace(fields[0])}
	m.Target = m.Source
	if len(fields) > 1 {
		m.Target = fstabEscapes.Replace(fields[1])
	}
	m.Target = path.Join("/", m.Target)
	kind, options := "none", ""
	switch {
	case len(fields) > 3:
		kind = fields[2]
		options = fields[3]
	case len(fields) == 3 && fields[2] == job.MountTmpfs:
		kind = fields[2]
	case len(fields) == 3:
		options = fields[2]
	}
	m.Flags = slices.DeleteFunc(strings.Split(options, ","), func(flag string) bool {
		return slices.Contains([]string{"", "none", "defaults", "auto", "loud"}, flag)
	})
	isBind := slices.Contains(m.Flags, "bind") || slices.Contains(m.Flags, "rbind")
	switch {
	case isBind:
	case kind == job.MountTmpfs:
		m.Source = job.MountTmpfs
	case slices.Contains(m.Flags, "x-detach"):
		m.Source = job.MountDetach
	case kind != "none":
		return m, fmt.Errorf("%s: the type %s is not supported; use a bind mount or tmpfs", m.Target, kind)
	}
	return m, m.Validate()
}
