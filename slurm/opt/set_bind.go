package opt

import (
	"slices"
	"strings"

	"muster/slurm"
)

// setCPUBind validates and stores --cpu-bind.
func setCPUBind(o *Options, v string) error {
	b, err := slurm.ParseCPUBind(v)
	if err != nil {
		return &Error{Details: err.Error(), Text: "Failed to parse --cpu-bind= values.", Fatal: true, Code: 1}
	}
	if slices.Contains(strings.Split(strings.ToLower(v), ","), "rank") {
		o.Warnings = append(o.Warnings, "Ignoring --cpu-bind=rank. Rank binding is obsolete.")
	}
	if strings.Contains(strings.ToLower(v), "one_thread") {
		o.warnIgnored("cpu-bind=one_thread", "use --hint=nomultithread")
	}
	o.Step.CPUBind = &b
	return nil
}

// setMemBind validates and stores --mem-bind.
func setMemBind(o *Options, v string) error {
	if v == "" {
		return &Error{Text: "unrecognized --mem-bind argument \"\"", Code: 255}
	}
	b, err := slurm.ParseMemBind(v)
	if err != nil {
		return &Error{Text: err.Error(), Code: 255}
	}
	o.Step.MemBind = &b
	return nil
}

// setAccelBind translates --accel-bind, a set of letters, into a GPU binding.
func setAccelBind(o *Options, v string) error {
	if !strings.ContainsAny(v, "gnv") {
		return invalidValue("accel-bind")
	}
	if strings.Contains(v, "n") {
		o.warnIgnored("accel-bind=n", reasonOnlyGPUBinding)
	}
	if !strings.Contains(v, "g") {
		return nil
	}
	o.Job.GRES.Bind = "closest"
	if strings.Contains(v, "v") {
		o.Job.GRES.Bind = "verbose,closest"
	}
	return nil
}
