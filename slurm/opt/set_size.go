package opt

import (
	"fmt"
	"math"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

func setNodes(o *Options, v string) error {
	c, err := slurm.ParseNodeCount(v)
	if err != nil {
		return &Error{Text: err.Error(), Code: 255}
	}
	s := &o.Job.Size
	s.MinNodes = c.Min
	s.MaxNodes = c.Max
	s.NodeCounts = c.Sizes
	return nil
}

// maxTasks is the largest task count that a job may request.
const maxTasks = math.MaxInt32 - 1

func setTasks(o *Options, v string) error {
	n, err := parseNumber("ntasks", v, 1, maxTasks)
	if err != nil {
		return err
	}
	o.Job.Size.Tasks = uint32(n)
	o.HasTaskCount = true
	return nil
}

// memorySetter returns the setter for --mem, --mem-per-cpu or --mem-per-gpu. Finish selects the
// effective one.
func memorySetter(option string) func(*Options, string) error {
	per := map[string]job.MemoryUnit{"mem": job.MemoryPerNode, "mem-per-cpu": job.MemoryPerCPU, "mem-per-gpu": job.MemoryPerGPU}[option]
	return func(o *Options, v string) error {
		mb, err := slurm.ParseMegabytes(v)
		if err != nil {
			return invalidBecause(option, err)
		}
		if mb == 0 && per == job.MemoryPerCPU {
			o.memory[option] = job.Memory{Per: job.MemoryPerNode} // same as --mem=0: all of the node's memory
			return nil
		}
		o.memory[option] = job.Memory{Per: per, MB: mb}
		return nil
	}
}

// textNoSpecialization ends Slurm's warning that -S or --thread-spec is ignored because the site
// does not allow it.
const textNoSpecialization = " since it's not allowed by configuration (AllowSpecResourcesUsage = No)"

func setCoreSpec(o *Options, v string) error {
	if v != "" { // an empty value is accepted, with the same warning
		if _, err := parseNumber("core-spec", v, 0, math.MaxUint16>>1); err != nil {
			return err
		}
	}
	o.warnOnce("error: Ignoring -S" + textNoSpecialization)
	return nil
}

func setThreadSpec(o *Options, v string) error {
	if _, err := parseNumber("thread-spec", v, 1, math.MaxUint16>>1); err != nil {
		return err
	}
	o.warnOnce("error: Ignoring --thread-spec" + textNoSpecialization)
	return nil
}

// setNodeInfo parses -B sockets[:cores[:threads]], where * means any number.
func setNodeInfo(o *Options, v string) error {
	s := &o.Job.Size
	parts := strings.Split(v, ":")
	s.SocketsPerNode = 0
	s.CoresPerSocket = 0
	s.ThreadsPerCore = 0
	if len(parts) > 3 {
		return &Error{Text: "--extra-node-info takes at most sockets:cores:threads", Code: 1}
	}
	for i, field := range []*uint16{&s.SocketsPerNode, &s.CoresPerSocket, &s.ThreadsPerCore}[:len(parts)] {
		if parts[i] == "*" || parts[i] == "" {
			*field = 0
			continue
		}
		low, high, ranged := strings.Cut(parts[i], "-") // only the lower bound of a range is used
		n, ok := slurm.ParseDigits(low)
		if _, valid := slurm.ParseDigits(high); ranged && !valid {
			ok = false
		}
		switch {
		case !ok || n >= math.MaxUint16-2:
			shown := parts[i][:min(len(parts[i]), 47)] // Slurm truncates the value to this length
			return &Error{Text: fmt.Sprintf("Invalid numeric value \"%s\" for %s arg of -B.", shown, [...]string{"first", "second", "third"}[i]), Code: 1}
		case n == 0:
			return o.submitError(api.CodeNodeCount.Text())
		}
		*field = uint16(n)
	}
	return nil
}

// hintHelp is the output of --hint=help.
const hintHelp = `Hints for --hint:
  compute_bound    use all cores of each socket
  memory_bound     use one core of each socket
  multithread      use all threads of each core
  nomultithread    use one thread of each core
`

// setHint validates and stores --hint, a list of hints.
func setHint(o *Options, v string) error {
	v = strings.ReplaceAll(strings.ToLower(v), ";", ",")
	for hint := range strings.SplitSeq(v, ",") {
		switch hint {
		case "compute_bound", "memory_bound", "multithread", "nomultithread":
		case "help":
			return &HelpError{Text: hintHelp}
		default:
			return &Error{Text: "unrecognized --hint argument \"" + hint + "\", see --hint=help", Code: 1}
		}
	}
	o.Job.Placement.Hint = v
	return nil
}
