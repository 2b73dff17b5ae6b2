package sandbox

import (
	"cmp"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/noded/container"
	slurmenv "muster/slurm/env"
)

// localeVariables are not passed to a container, which rarely has the host's locales.
var localeVariables = []string{"LANG", "LANGUAGE", "LC_ALL"}

// jobVariablePrefixes match the variables that describe a task's place in its job, and its terminal. An
// image cannot override them.
var jobVariablePrefixes = []string{"SLURM_", "SLURMD_", "PMI_", "PMIX_", "MUSTER_", "NOTIFY_SOCKET=", "PYTHONUNBUFFERED=", "TERM="}

// isJobEntry reports whether a NAME=value entry matches jobVariablePrefixes or selects the task's devices.
func isJobEntry(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(entry, prefix) }
	return slurmenv.IsVisibleDevicesVar(name) || slices.ContainsFunc(jobVariablePrefixes, hasPrefix)
}

// environment is a list of NAME=value entries.
type environment []string

func (e environment) index(name string) int {
	prefix := name + "="
	return slices.IndexFunc(e, func(entry string) bool { return strings.HasPrefix(entry, prefix) })
}

func (e environment) has(name string) bool { return e.index(name) >= 0 }

// get returns the value of a variable, or "" if it is not set.
func (e environment) get(name string) string {
	if i := e.index(name); i >= 0 {
		return e[i][len(name)+1:]
	}
	return ""
}

func (e *environment) set(name, value string) {
	if i := e.index(name); i >= 0 {
		(*e)[i] = name + "=" + value
		return
	}
	*e = append(*e, name+"="+value)
}

// setEntries sets each NAME=value entry.
func (e *environment) setEntries(entries []string) {
	for _, entry := range entries {
		if name, value, ok := strings.Cut(entry, "="); ok {
			e.set(name, value)
		}
	}
}

func (e *environment) setDefault(name, value string) {
	if !e.has(name) && value != "" {
		e.set(name, value)
	}
}

// containerEnv returns the variables that a container sets for all of its processes.
func containerEnv(spec *container.Spec, s *settings, imageEnv []string) []string {
	var env environment
	env.setEntries(imageEnv)
	env.setDefault("PATH", container.DefaultPath)
	if home := containerHome(spec, s); s.MountHome && home != "" {
		env.set("HOME", home)
	} else {
		env.setDefault("HOME", home)
	}
	return env
}

// entrypointEnv returns the environment of an entrypoint: the container's, plus the job's own variables
// and the variables that --container-env names.
func entrypointEnv(containerEnv, jobEnv, preserved []string) []string {
	env := environment(slices.Clone(containerEnv))
	for _, entry := range jobEnv {
		name, value, _ := strings.Cut(entry, "=")
		if isJobEntry(entry) || slices.Contains(preserved, name) {
			env.set(name, value)
		}
	}
	return env
}

// taskEnv returns the environment of a task. As with pyxis, the task keeps the job's variables, but the
// container's values take precedence unless --container-env names the variable.
func taskEnv(spec *container.Spec, containerEnv, jobEnv []string) environment {
	preserved := spec.Options.Env
	env := environment(slices.DeleteFunc(slices.Clone(jobEnv), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(localeVariables, name) && !slices.Contains(preserved, name)
	}))
	for _, entry := range containerEnv {
		name, value, _ := strings.Cut(entry, "=")
		jobWins := isJobEntry(entry) || slices.Contains(preserved, name)
		if !jobWins || !env.has(name) {
			env.set(name, value)
		}
	}
	if path := env.get("PATH"); !slices.Contains(filepath.SplitList(path), container.BinDir) {
		env.set("PATH", cmp.Or(path, container.DefaultPath)+":"+container.BinDir)
	}
	// As in enroot's 50-slurm-pmi hook, the image's PMIx library must choose the same plugins as the node's.
	env.setDefault("PMIX_MCA_ptl", env.get("PMIX_PTL_MODULE"))
	env.setDefault("PMIX_MCA_psec", env.get("PMIX_SECURITY_MODE"))
	env.setDefault("PMIX_MCA_gds", env.get("PMIX_GDS_MODULE"))
	if !spec.Batch && env.has("PYTORCH_VERSION") {
		addPyTorchVariables(&env)
	}
	return env
}

// The range of ports from which enroot derives MASTER_PORT. It lies above Linux's ephemeral ports.
const (
	firstMasterPort = 61000
	numMasterPorts  = 4536
)

// addPyTorchVariables sets the variables of torch.distributed's env:// initialization, as enroot's
// 50-slurm-pytorch hook and pyxis do. Unlike that hook, it keeps values that the job has exported.
func addPyTorchVariables(env *environment) {
	env.set("RANK", env.get("SLURM_PROCID"))
	env.set("LOCAL_RANK", env.get("SLURM_LOCALID"))
	env.setDefault("WORLD_SIZE", env.get("SLURM_NTASKS"))
	if nodes, err := hostlist.Expand(env.get("SLURM_STEP_NODELIST")); err == nil && len(nodes) > 0 {
		env.setDefault("MASTER_ADDR", nodes[0])
	}
	if id, err := strconv.Atoi(env.get("SLURM_JOB_ID")); err == nil {
		env.setDefault("MASTER_PORT", strconv.Itoa(firstMasterPort+id%numMasterPorts))
	}
	tasks, _ := strconv.Atoi(env.get("SLURM_STEP_NUM_TASKS"))
	nodes, _ := strconv.Atoi(env.get("SLURM_STEP_NUM_NODES"))
	if tasks > nodes {
		env.setDefault("OMP_NUM_THREADS", "1") // as torchrun does
	}
}
