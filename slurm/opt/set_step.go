package opt

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// stepStringSetter returns a setter that stores the value, unchecked, in a StepOptions field.
func stepStringSetter(field func(*StepOptions) *string) func(*Options, string) error {
	return func(o *Options, v string) error {
		*field(&o.Step) = v
		return nil
	}
}

func setBcast(o *Options, v string) error {
	o.Step.Bcast = true
	o.Step.BcastTo = v
	return nil
}

func (o *Options) setBell(ring bool) {
	o.Step.Bell = ring
	o.Step.NoBell = !ring
}

func setPTY(o *Options, v string) error {
	if v != "" {
		return &Error{Text: "--pty=" + v + " is not supported: run srun --pty in the terminal itself", Code: 1}
	}
	o.Step.Terminal = true
	return nil
}

// setX11 parses --x11. Like Slurm, it accepts an unknown value and forwards nothing.
func setX11(o *Options, v string) error {
	switch strings.ToLower(v) {
	case "", "all":
		o.Job.X11 = job.X11All
	case "first", "batch":
		o.Job.X11 = job.X11First
	case "last":
		o.Job.X11 = job.X11Last
	default:
		o.Job.X11 = job.X11None
		o.warnIgnored("x11="+v, "the value must be all, first or last")
	}
	return nil
}

// setSlurmdDebug validates --slurmd-debug and discards it; noded has its own log level.
func setSlurmdDebug(o *Options, v string) error {
	isDefault := strings.EqualFold(v, "error") || v == "2"
	if o.in.UID != 0 && !isDefault {
		return &Error{Text: "Use of --slurmd-debug is allowed only for root and SlurmUser(root)", Code: 255}
	}
	levels := strings.Fields("quiet fatal error info verbose debug debug2 debug3 debug4 debug5")
	if slices.Contains(levels, strings.ToLower(v)) {
		return nil
	}
	_, err := parseNumber("slurmd-debug", v, 0, 9)
	return err
}

func setMPI(o *Options, v string) error {
	if slices.Contains([]string{"pmix_v2", "pmix_v3", "pmix_v4", "pmix_v5", "pmix_v6"}, v) {
		v = "pmix" // these versions interoperate
	}
	switch v {
	case "openmpi": // a legacy name for none
		v = "none"
	case "none", "list", "pmi2", "pmix":
	default:
		return &Error{
			Details: "MPI: Cannot create context for mpi/" + v + "\nMPI: Unable to load any plugin",
			Text:    "Invalid MPI type '" + v + "', --mpi=list for acceptable types",
			Code:    1,
		}
	}
	o.Step.MPI = v
	return nil
}

func setKillOnBadExit(o *Options, v string) error {
	if v == "" {
		v = "1"
	}
	n, err := parseNumber("kill-on-bad-exit", v, 0, 1<<31-1)
	o.Step.KillOnBadExit = strconv.FormatInt(n, 10)
	return err
}

func setKillCommand(o *Options, v string) error {
	if v == "" {
		v = "TERM"
	}
	var ok bool
	o.Step.KillCommand, ok = slurm.ParseSignalName(v)
	if !ok {
		return invalidValue("kill-command")
	}
	return nil
}

func setImmediate(o *Options, v string) error {
	if v == "" {
		o.Step.Immediate = 1 // Slurm's actual default, although its manual says 5
		return nil
	}
	n, err := parseNumber("immediate", v, 0, 1<<30)
	o.Step.Immediate = int32(n)
	return err
}

func setIgnoreSignals(o *Options, v string) error {
	for name := range strings.SplitSeq(v, ",") {
		n, ok := slurm.ParseSignalName(name)
		if !ok {
			return &Error{Text: "Invalid signal name or number: " + name, Code: 255}
		}
		o.Step.IgnoreSignals = append(o.Step.IgnoreSignals, n)
	}
	return nil
}

// checkTreeWidth validates --treewidth. srun always behaves as with "off".
func checkTreeWidth(o *Options, v string) error {
	if strings.EqualFold(v, "off") {
		return nil
	}
	if _, err := strconv.ParseUint(v, 10, 16); err != nil {
		return &Error{Text: "Invalid --treewidth value: " + v, Code: 255}
	}
	o.warnIgnored("treewidth", "every node is contacted directly")
	return nil
}

func setPorts(o *Options, v string) error {
	if v == "" {
		o.Step.Ports = api.PortsByTasks
		return nil
	}
	n, err := parseNumber("resv-ports", v, 0, 1<<16-1)
	o.Step.Ports = int32(n)
	return err
}

func setRelative(o *Options, v string) error {
	n, err := parseNumber("relative", v, 0, 1<<20)
	o.Step.Relative = int32(n)
	return err
}

func setCompress(o *Options, v string) error {
	if v != "" && !strings.EqualFold(v, "lz4") && !strings.EqualFold(v, "none") {
		o.warnOnce("error: Compression type '" + v + "' unknown, disabling compression support.")
	}
	return nil
}

func setSendLibs(o *Options, v string) error {
	yes, ok := ParseYesNo(v)
	if !ok {
		return invalidValue("send-libs")
	}
	o.Step.SendLibs = yes
	return nil
}

// ParseYesNo parses the value of a yes/no option such as --send-libs. An empty value means yes.
func ParseYesNo(value string) (yes, ok bool) {
	switch strings.ToLower(value) {
	case "", "y", "yes":
		return true, true
	case "n", "no":
		return false, true
	}
	return false, false
}

func setWait(o *Options, v string) error {
	n, err := parseNumber("wait", v, 0, 1<<30)
	o.Step.Wait = uint32(n)
	return err
}
