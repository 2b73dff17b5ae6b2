package slurm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Export is a parsed --export value.
type Export struct {
	All     bool     // export the command's whole environment
	Named   []string // NAME or NAME=value
	UserEnv bool     // the node first loads the user's login environment
	Unnamed bool     // the list has an entry =VALUE, which is skipped
}

// ParseExport parses --export (sbatch(1)): ALL, NONE, NIL, or a list of NAME and NAME=value items
// that may include ALL. Quoted commas are part of the value.
func ParseExport(text string) (Export, error) {
	switch strings.ToUpper(text) {
	case "", "ALL":
		return Export{All: true}, nil
	case "NONE":
		return Export{UserEnv: true}, nil
	case "NIL":
		return Export{}, nil
	}
	e := Export{UserEnv: true}
	for _, part := range splitQuoted(text) {
		part = strings.TrimLeftFunc(part, unicode.IsSpace)
		name, _, _ := strings.Cut(part, "=")
		switch {
		case part == "":
		case strings.EqualFold(part, "ALL"):
			e.All = true
		case name == "":
			e.Unnamed = true
		case strings.ContainsAny(name, "\x00\n"):
			return Export{}, fmt.Errorf("--export: invalid variable %q; use NAME or NAME=value", part)
		default:
			e.Named = append(e.Named, part)
		}
	}
	return e, nil
}

// splitQuoted splits text at unquoted commas. As in Slurm, the quotes are kept.
func splitQuoted(text string) []string {
	var out []string
	var b []byte
	var quote byte
	for i := range len(text) {
		c := text[i]
		if quote == 0 && c == ',' {
			out = append(out, string(b))
			b = b[:0]
			continue
		}
		switch {
		case c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		}
		b = append(b, c)
	}
	return append(out, string(b))
}

// Environment selects a new job's environment from the submitting command's and returns it as
// NUL-separated NAME=value entries. SLURM_ variables are always exported, except those that
// describe an enclosing job, since the new job gets its own.
func (e Export) Environment(environ []string) []byte {
	named := make(map[string]string, len(e.Named))
	for _, n := range e.Named {
		name, _, hasValue := strings.Cut(n, "=")
		if hasValue {
			named[name] = n
		} else {
			named[name] = ""
		}
	}
	size := 0
	for _, entry := range environ {
		size += len(entry) + 1
	}
	b := make([]byte, 0, size)
	for _, entry := range environ {
		name, _, ok := strings.Cut(entry, "=")
		value, wanted := named[name]
		switch {
		case !ok || name == "" || IsJobVariable(name):
			continue
		case name == "SLURM_JWT" && !wanted:
			continue // a token is exported only if it is named explicitly
		case wanted && value != "":
			continue // overridden by an explicit value
		case wanted, e.All, strings.HasPrefix(name, "SLURM_"):
			b = appendVariable(b, entry)
		}
	}
	return JoinEnvironment(b, e.Assignments()...)
}

// Assignments returns the NAME=value entries of the option, with which Environment ends.
func (e Export) Assignments() []string {
	return slices.DeleteFunc(slices.Clone(e.Named), func(item string) bool { return !strings.Contains(item, "=") })
}

func appendVariable(b []byte, entry string) []byte {
	if len(b) > 0 {
		b = append(b, 0)
	}
	return append(b, entry...)
}

// JoinEnvironment appends NAME=value entries to a NUL-separated environment.
func JoinEnvironment(env []byte, more ...string) []byte {
	for _, m := range more {
		env = appendVariable(env, m)
	}
	return env
}

// SplitEnvironment returns the entries of a NUL-separated environment.
func SplitEnvironment(env []byte) []string {
	out := make([]string, 0, bytes.Count(env, []byte{0})+1)
	for part := range strings.SplitSeq(string(env), "\x00") {
		if len(part) > 0 {
			out = append(out, part)
		}
	}
	return out
}

// Prefixes and names of the variables that describe one particular job.
var (
	jobVariablePrefixes = []string{
		"SLURM_JOB_", "SLURM_STEP_", "SLURM_ARRAY_", "SLURM_HET_", "SLURMD_", "SLURM_TASK", "SLURM_RLIMIT_",
		"SLURM_TOPOLOGY_", "SLURM_NTASKS", "SLURM_CPUS_", "SLURM_MEM_PER_", "SLURM_GPUS", "SLURM_TRES_PER_",
		"SLURM_SUBMIT_",
	}
	jobVariableNames = []string{
		"SLURM_JOBID", "SLURM_STEPID", "SLURM_NODELIST", "SLURM_NNODES", "SLURM_NPROCS", "SLURM_PROCID", "SLURM_LOCALID",
		"SLURM_NODEID", "SLURM_GTIDS", "SLURM_RESTART_COUNT", "SLURM_UMASK", "SLURM_PRIO_PROCESS", "SLURM_CLUSTER_NAME",
		"SLURM_DIST_PLANESIZE", "SLURM_LAUNCH_NODE_IPADDR",
		"SLURM_SRUN_COMM_HOST", "SLURM_SRUN_COMM_PORT", "SLURM_STEPMGR", "SLURM_EXPORT_ENV", "SLURM_GET_USER_ENV",
		"SLURM_OOM_KILL_STEP", "SLURM_CONTAINER",
	}
)

// SiteOptionPrefix starts the name of the environment variable of each site-defined option.
const SiteOptionPrefix = "MUSTER_OPTION_"

// ContainerVariable names the environment variable that passes a job's container options to srun.
const ContainerVariable = "MUSTER_JOB_CONTAINER"

// IsJobVariable reports whether the named variable describes one particular job and must not be
// inherited by another.
func IsJobVariable(name string) bool {
	if !strings.HasPrefix(name, "SLURM") {
		return strings.HasPrefix(name, SiteOptionPrefix) || name == ContainerVariable
	}
	for _, n := range jobVariableNames {
		if n == name {
			return true
		}
	}
	for _, p := range jobVariablePrefixes {
		if strings.HasPrefix(name, p) {
			return true
		}
	}
	return false
}
