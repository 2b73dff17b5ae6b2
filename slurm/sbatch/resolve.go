// Package sbatch turns a batch script and sbatch's options into a submit request. The sbatch command
// uses Sources and Origin with the values of its own process. Servers use Remote, which takes every
// value from the user.
package sbatch

import (
	"errors"
	"slices"

	"muster/job"
	"muster/slurm/opt"
)

// Sources holds the sources of a job's options. Their precedence increases from #SBATCH directives over
// input variables to the command line.
type Sources struct {
	Input            *opt.Input
	Script           []byte
	ScriptName       string // for error messages
	IgnoreDirectives bool
	IgnorePBS        bool
	Getenv           func(name string) (string, bool) // looks up input variables, such as SBATCH_ACCOUNT
	CommandLine      [][]opt.ParsedFlag               // by heterogeneous job component
	// Independent keeps the options in CommandLine from carrying over to other components.
	Independent bool
	// IsWrapped marks a script from --wrap, whose directives are ignored only until the user edits it.
	IsWrapped bool
	// PreferCommandLine drops the directives and variables that CommandLine excludes; see opt.Options.Prefer.
	PreferCommandLine bool
	// Check, if not nil, can reject a component before the next component is resolved.
	Check func(*opt.Options) error

	skipsValidation bool // Resolve returns the options as they were given, and derives nothing from them
}

// Resolve returns the validated options of every heterogeneous job component. Options that are not
// per-component carry over to later components. The warnings are valid even if there is an error.
func (s *Sources) Resolve() (jobs []*opt.Options, warnings []string, err error) {
	directives := &opt.Directives{Components: [][]opt.ParsedFlag{nil}}
	if !s.IgnoreDirectives && !s.IsWrapped {
		directives, err = opt.ReadDirectives(s.Script, s.ScriptName, s.IgnorePBS, s.Input.Site...)
		if err != nil {
			return nil, nil, err
		}
	}
	warnings = directives.Warnings
	invocation := &job.Invocation{Options: formatOptions(s.CommandLine), Independent: s.Independent, IgnoreDirectives: s.IgnoreDirectives}
	getenv := recording(s.Getenv, &invocation.Variables)
	input := *s.Input
	if input.Getenv != nil {
		input.Getenv = recording(input.Getenv, &invocation.Variables)
	}
	for i := range max(len(directives.Components), len(s.CommandLine)) {
		o := opt.NewOptions(&input)
		err := s.resolveComponent(o, directives.Components, i, getenv)
		if err == nil && s.Check != nil {
			err = s.Check(o)
		}
		warnings = append(warnings, o.Warnings...)
		if err != nil {
			return nil, warnings, err
		}
		jobs = append(jobs, o)
	}
	jobs[0].Job.Invocation = invocation
	return jobs, warnings, nil
}

// recording returns a getenv that also adds each variable that it finds to entries, so that the job can be submitted again.
func recording(getenv func(string) (string, bool), entries *[]string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		value, ok := getenv(name)
		if entry := name + "=" + value; ok && !slices.Contains(*entries, entry) {
			*entries = append(*entries, entry)
		}
		return value, ok
	}
}

// componentSeparator separates the options of heterogeneous job components, as on the command line.
const componentSeparator = ":"

// commandOptions act on the sbatch command, or have their effect in the stored script, environment, owner
// or resource limits.
var commandOptions = []string{"wrap", "wait", "parsable", "quiet", "verbose", "export-file", "propagate", "uid", "gid"}

// formatOptions returns the job.Invocation.Options for a command line.
func formatOptions(components [][]opt.ParsedFlag) []string {
	var options []string
	for i, given := range components {
		if i > 0 {
			options = append(options, componentSeparator)
		}
		for _, g := range given {
			if !slices.Contains(commandOptions, g.Flag.Name) {
				options = append(options, FormatOption(g))
			}
		}
	}
	return options
}

// FormatOption returns an option as one argument of sbatch.
func FormatOption(g opt.ParsedFlag) string {
	switch {
	case g.Flag.Name == "":
		return "-" + string(g.Flag.Short) + g.Value
	case g.HasValue:
		return "--" + g.Flag.Name + "=" + g.Value
	}
	return "--" + g.Flag.Name
}

// commandLine returns the command line of component n. If the script has more components than the command line, the options of
// the command line's last component apply to the rest.
func (s *Sources) commandLine(n int) []opt.ParsedFlag {
	if len(s.CommandLine) == 0 {
		return nil
	}
	return s.CommandLine[min(n, len(s.CommandLine)-1)]
}

// resolveComponent applies and validates the options of component n.
func (s *Sources) resolveComponent(o *opt.Options, directives [][]opt.ParsedFlag, n int, getenv func(string) (string, bool)) error {
	commandLine := s.commandLine(n)
	if s.PreferCommandLine {
		o.Prefer(commandLine)
	}
	// Slurm parses the command line twice, so an option that is not per-component starts out with
	// its last value.
	if len(s.CommandLine) > 1 && !s.Independent {
		if err := applyWithInherited(o, s.CommandLine, len(s.CommandLine), opt.FromCommandLine); err != nil {
			return err
		}
	}
	o.DisableFromEnvironment(getenv)
	if err := applyWithInherited(o, directives, n, opt.FromDirective); err != nil {
		return err
	}
	if err := o.ApplyEnvironment(getenv); err != nil {
		return err
	}
	if err := o.Apply(commandLine, opt.FromCommandLine); err != nil {
		return err
	}
	if s.skipsValidation {
		return nil
	}
	o.ReachesSteps = n == 0
	return o.Finish()
}

// applyWithInherited applies the options of component n, preceded by the options that it inherits
// from earlier components.
func applyWithInherited(o *opt.Options, components [][]opt.ParsedFlag, n int, from opt.Source) error {
	for i, given := range components {
		if i > n {
			break
		}
		if i < n {
			given = opt.Inherited(given)
		}
		if err := o.Apply(given, from); err != nil {
			return err
		}
	}
	return nil
}

// IsUnknownOption reports whether err is about an unrecognized long option, which the site may define.
func IsUnknownOption(err error) bool {
	usage, ok := errors.AsType[*opt.UsageError](err)
	return ok && usage.UnknownLong
}
