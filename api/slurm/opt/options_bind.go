package opt

import (
	"slices"
	"strings"

	"muster/api/slurm"
)

// setCPUBind checks and keeps the value of --cpu-bind.
func setCPUBind(o *Options, v string) error {
	b, err := slurm.ParseCPUBind(v)
	if err != nil {
		return &OptionError{Explain: err.Error(), Text: "Failed to parse --cpu-bind= values.", Fatal: true, Code: 1}
	}
	if slices.Contains(strings.Split(strings.ToLower(v), ","), "rank") {
		o.Warnings = append(o.Warnings, "Ignoring --cpu-bind=rank. Rank binding is obsolete.")
	}
	o.Step.CPUBind = &b
	return nil
}

// setMemBind checks and keeps the value of --mem-bind.
func setMemBind(o *Options, v string) error {
	if v == "" {
		return &OptionError{Text: "unrecognized --mem-bind argument \"\"", Code: 255}
	}
	b, err := slurm.ParseMemBind(v)
	if err != nil {
		return &OptionError{Text: err.Error(), Code: 255}
	}
	o.Step.MemBind = &b
	return nil
}
