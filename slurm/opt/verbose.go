package opt

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/job"
	"muster/slurm"
)

// notef adds a line for stderr if --verbose was given.
func (o *Options) notef(format string, args ...any) {
	if o.Client.Verbose > 0 {
		o.Warnings = append(o.Warnings, fmt.Sprintf(format, args...))
	}
}

// listOptions adds the "defined options" block of --verbose: one line for each option that the
// script, the environment or the command line has set.
func (o *Options) listOptions() error {
	if o.Client.Verbose == 0 {
		return nil
	}
	const rule = "-------------------- --------------------"
	o.notef("defined options")
	o.notef(rule)
	for _, name := range slices.Sorted(maps.Keys(o.values)) {
		o.notef("%-20s: %s", name, o.displayValue(name))
	}
	for _, site := range o.Job.Options {
		o.notef("%-20s: %s", site.Name, site.Value)
	}
	o.notef(rule)
	o.notef("end of defined options")
	return nil
}

// displayValue returns the value of an option that is set, in the format of Slurm's --verbose.
func (o *Options) displayValue(name string) string {
	value := o.values[name]
	r := &o.Job
	switch name {
	case "begin":
		return o.displayTime(r.Timing.Begin)
	case "deadline":
		return o.displayTime(r.Timing.Deadline)
	case "time":
		return string(slurm.AppendLimit(nil, r.Timing.Limit))
	case "time-min":
		return string(slurm.AppendLimit(nil, r.Timing.MinLimit))
	case "delay-boot":
		return displayDuration(value)
	case "mem", "mem-per-cpu", "mem-per-gpu", "tmp":
		return displaySize(value)
	case "nodes":
		if r.Size.MaxNodes > r.Size.MinNodes {
			return fmt.Sprintf("%d-%d", r.Size.MinNodes, r.Size.MaxNodes)
		}
		return fmt.Sprint(r.Size.MinNodes)
	case "switches":
		if count, wait, ok := strings.Cut(value, "@"); ok {
			return count + "@" + displayDuration(wait)
		}
	case "chdir":
		return r.Batch.WorkDir
	case "input":
		return o.displayFile(r.Batch.Stdin)
	case "output":
		return o.displayFile(r.Batch.Stdout)
	case "error":
		return o.displayFile(r.Batch.Stderr)
	case "open-mode":
		return strings.ToLower(value[:1])
	case "gres":
		if value != "" && !strings.EqualFold(value, "none") {
			return withGRESPrefix(value)
		}
	case "mail-type":
		return slurm.FormatMailTypes(r.Mail.Types)
	case "signal":
		return strings.TrimSuffix(slurm.FormatSignal(r.Signal), "@60")
	case "profile":
		return job.ParseProfileTypes(value).String()
	case "exclusive":
		return cmp.Or(strings.ToLower(value), name)
	case "requeue":
		if r.Expedite {
			return "expedite"
		}
		return name
	case "oversubscribe", "no-requeue":
		return name
	case "no-kill":
		if !r.NoKill {
			return "unset"
		}
	case "nice":
		return fmt.Sprint(r.Nice)
	case "priority":
		return fmt.Sprint(*o.Priority)
	case "propagate":
		return o.Client.Propagate
	case "immediate", "kill-on-bad-exit", "oom-kill-step":
		return cmp.Or(value, "1")
	case "kill-command":
		return slurm.SignalName(o.Step.KillCommand)
	case "verbose":
		return strconv.Itoa(o.Client.Verbose)
	}
	if arg := lookupOption(name, o.in.Program).Arg; arg == NoArg || arg == OptionalArg && value == "" {
		return "set"
	}
	return value
}

func (o *Options) displayTime(t job.Time) string {
	return t.Std().In(o.in.Now.Location()).Format("2006-01-02T15:04:05")
}

// displayFile returns an I/O file name. sbatch shows it resolved against the working directory.
func (o *Options) displayFile(name string) string {
	if o.in.Program != Sbatch || name == "" || filepath.IsAbs(name) {
		return name
	}
	return cmp.Or(o.Job.Batch.WorkDir, o.in.Dir) + "/" + name
}

// displayDuration formats a duration as [D-]HH:MM:SS, or returns it as given if it is not finite.
func displayDuration(value string) string {
	seconds, err := slurm.ParseSeconds(value)
	if err != nil || seconds > 1<<32 {
		return value
	}
	return string(slurm.AppendDuration(nil, seconds))
}

// displaySize formats a valid size in the largest unit that divides it. Megabytes have no suffix.
func displaySize(value string) string {
	size, _ := slurm.ParseMegabytes(value)
	suffix := ""
	for _, unit := range []string{"G", "T", "P"} {
		if size == 0 || size%1024 != 0 {
			break
		}
		size /= 1024
		suffix = unit
	}
	return fmt.Sprint(size, suffix)
}
