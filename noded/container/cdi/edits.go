package cdi

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	cdiapi "tags.cncf.io/container-device-interface/pkg/cdi"
	cdispec "tags.cncf.io/container-device-interface/specs-go"

	"muster/job"
)

// Edits are the changes that a container needs for its devices.
type Edits struct {
	Env []string // NAME=value
	// LibraryPath, if not "", is added at the end of LD_LIBRARY_PATH. A caller that updates the loader's cache clears it.
	LibraryPath string
	// Mounts are the driver files and device files, in order.
	Mounts []job.ContainerMount
	Hooks  oci.Hooks
	// Stale is a warning for administrators if the CDI specification is out of date, and the edits describe the loaded
	// driver instead. Otherwise it is "".
	Stale string
}

// ApplyEnv returns a copy of env, a list of NAME=value entries, with Env and LibraryPath applied.
func (e *Edits) ApplyEnv(env []string) []string {
	env = slices.Clone(env)
	for _, entry := range e.Env {
		env = setVariable(env, entry)
	}
	dirs := filepath.SplitList(lookupVariable(env, "LD_LIBRARY_PATH"))
	if e.LibraryPath != "" && !slices.Contains(dirs, e.LibraryPath) {
		env = setVariable(env, "LD_LIBRARY_PATH="+strings.Join(append(dirs, e.LibraryPath), ":"))
	}
	return env
}

func lookupVariable(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

func setVariable(env []string, entry string) []string {
	name, _, _ := strings.Cut(entry, "=")
	env = slices.DeleteFunc(env, func(old string) bool { return strings.HasPrefix(old, name+"=") })
	return append(env, entry)
}

// addDevices adds the edits of each device, preceded once by the edits of its specification.
func (e *Edits) addDevices(devices []*cdiapi.Device, denied []string) error {
	applied := map[*cdiapi.Spec]bool{}
	for _, device := range devices {
		spec := device.GetSpec()
		var err error
		if !applied[spec] {
			applied[spec] = true
			err = e.add(&spec.ContainerEdits, denied)
		}
		if err == nil {
			err = e.add(&device.ContainerEdits, denied)
		}
		if err != nil {
			return fmt.Errorf("CDI device %s: %w; ask an administrator to update %s", device.GetQualifiedName(), err, spec.GetPath())
		}
	}
	return nil
}

func (e *Edits) add(edits *cdispec.ContainerEdits, denied []string) error {
	for _, entry := range edits.Env {
		e.Env = setVariable(e.Env, entry)
	}
	for _, node := range edits.DeviceNodes {
		if slices.Contains(denied, canonicalPath(hostPath(node))) {
			continue
		}
		_, err := os.Stat(hostPath(node))
		if errors.Is(err, fs.ErrNotExist) && node.Major != 0 {
			// A privileged runtime would create the node. Jobs on the host run without it too.
			continue
		}
		if err != nil {
			return err
		}
		e.addMount(job.ContainerMount{Source: hostPath(node), Target: node.Path, Flags: []string{"bind"}})
	}
	for _, mount := range edits.Mounts {
		converted, err := convertMount(mount)
		if err != nil {
			return err
		}
		e.addMount(converted)
	}
	for _, hook := range edits.Hooks {
		e.addHook(hook)
	}
	return nil
}

// addMount adds a mount, replacing any earlier mount of the same target.
func (e *Edits) addMount(mount job.ContainerMount) {
	mount.Target = filepath.Join("/", mount.Target)
	e.Mounts = slices.DeleteFunc(e.Mounts, func(m job.ContainerMount) bool { return m.Target == mount.Target })
	e.Mounts = append(e.Mounts, mount)
}

// sortMounts puts directories before the mounts below them.
func (e *Edits) sortMounts() {
	slices.SortStableFunc(e.Mounts, func(a, b job.ContainerMount) int {
		return cmp.Compare(strings.Count(a.Target, "/"), strings.Count(b.Target, "/"))
	})
}

func convertMount(mount *cdispec.Mount) (job.ContainerMount, error) {
	converted := job.ContainerMount{Source: mount.HostPath, Target: mount.ContainerPath}
	switch mount.Type {
	case "tmpfs":
		converted.Source = job.MountTmpfs
	case "", "bind", "none":
		if _, err := os.Stat(mount.HostPath); err != nil {
			return converted, err
		}
	default:
		return converted, fmt.Errorf("mount %s: file system type %q is not supported", mount.ContainerPath, mount.Type)
	}
	for _, option := range mount.Options {
		switch option {
		case "ro", "rw", "nosuid", "nodev", "noexec", "bind", "rbind",
			"private", "rprivate", "slave", "rslave", "shared", "rshared", "unbindable", "runbindable":
			converted.Flags = append(converted.Flags, option)
		case "defaults", "suid", "dev", "exec", "atime", "noatime", "nodiratime", "relatime", "strictatime":
			// A user namespace cannot clear the flags of a host mount or change how it updates access times.
		default:
			isTmpfsOption := converted.Source == job.MountTmpfs && strings.Contains(option, "=")
			if !isTmpfsOption {
				return converted, fmt.Errorf("mount %s: option %q is not supported", mount.ContainerPath, option)
			}
			converted.Flags = append(converted.Flags, option)
		}
	}
	return converted, nil
}

// addHook adds a hook unless an identical hook exists. The library has validated the hook's name.
func (e *Edits) addHook(hook *cdispec.Hook) {
	stages := map[string]*[]oci.Hook{
		// The OCI runtime specification replaces prestart with createRuntime, which runs at the same point.
		cdiapi.PrestartHook:        &e.Hooks.CreateRuntime,
		cdiapi.CreateRuntimeHook:   &e.Hooks.CreateRuntime,
		cdiapi.CreateContainerHook: &e.Hooks.CreateContainer,
		cdiapi.StartContainerHook:  &e.Hooks.StartContainer,
		cdiapi.PoststartHook:       &e.Hooks.Poststart,
		cdiapi.PoststopHook:        &e.Hooks.Poststop,
	}
	stage := stages[hook.HookName]
	converted := oci.Hook{Path: hook.Path, Args: hook.Args, Env: hook.Env, Timeout: hook.Timeout}
	if !slices.ContainsFunc(*stage, func(h oci.Hook) bool { return reflect.DeepEqual(h, converted) }) {
		*stage = append(*stage, converted)
	}
}
