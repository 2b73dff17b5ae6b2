package opt

import (
	"iter"
	"slices"
	"strings"
	"sync"

	"muster/api"
	"muster/slurm/field"
)

// Option is one entry of the job option table.
type Option struct {
	Flag
	Env           []string        // sbatch's input variables; a later one takes precedence
	For           Program         // commands that have the option
	PerComponent  bool            // not inherited by later components of a heterogeneous job
	Early         bool            // ignored in #SBATCH directives
	RootOnly      bool            // only root may use it; as in Slurm, this is checked first
	Rejected      []RejectedValue // values that are not supported
	AliasOf       string          // name of the option that this one is an alias of
	IgnoredReason string          // why the option has no effect; "" if it has one

	// Set validates value and stores it in o. It is nil for an unsupported option.
	Set func(o *Options, value string) error
}

// RejectedValue is an option value that Slurm accepts and Muster does not support.
type RejectedValue struct {
	Value string // matched case-insensitively, alone or in a comma-separated list
	Hint  string // why it is rejected, or what to use instead
}

// flag defines an option that takes no value. Like the other constructors, it takes the long
// name, the short letter (0 for none), the --help text and sbatch's input variables, and defines
// the option for all three commands.
func flag(name string, short byte, help string, set func(*Options), env ...string) Option {
	return Option{
		Flag: Flag{Name: name, Short: short, Arg: NoArg, Help: help},
		Env:  env,
		For:  allPrograms,
		Set: func(o *Options, _ string) error {
			set(o)
			return nil
		},
	}
}

// withValue defines an option that requires a value. argName is its placeholder in --help.
func withValue(name string, short byte, argName, help string, set func(*Options, string) error, env ...string) Option {
	return Option{
		Flag: Flag{Name: name, Short: short, Arg: RequiredArg, ArgName: argName, Help: help},
		Env:  env,
		For:  allPrograms,
		Set:  set,
	}
}

// withOptionalValue defines an option whose value may be omitted, in which case set receives "".
func withOptionalValue(name string, short byte, argName, help string, set func(*Options, string) error, env ...string) Option {
	o := withValue(name, short, argName, help, set, env...)
	o.Arg = OptionalArg
	return o
}

// unsupported defines a Slurm option that Muster rejects. reason explains why, or what to use
// instead.
func unsupported(name string, short byte, arg Arg, reason string, env ...string) Option {
	return Option{Flag: Flag{Name: name, Short: short, Arg: arg, Unsupported: reason}, Env: env, For: allPrograms}
}

// ignored defines a Slurm option that is accepted with a warning but has no effect on the nodes.
// parse validates the value and returns the NAME=value entries to add to the job's environment.
func ignored(name string, arg Arg, reason string, parse func(value string) ([]string, error), env ...string) Option {
	o := Option{Flag: Flag{Name: name, Arg: arg}, Env: env, For: allPrograms, IgnoredReason: reason}
	o.Set = func(o *Options, value string) error {
		variables, err := parse(value)
		if err == nil && len(value) > 1024 {
			return o.submitError(api.CodeTooLong.Text())
		}
		o.ExtraEnv = append(o.ExtraEnv, variables...)
		if err == nil {
			o.warnIgnored(name, reason)
		}
		return err
	}
	return o
}

// declared defines the option of a field.
func declared(f *field.Field) Option {
	d := &f.Option
	o := withValue(d.Name, d.Short, d.Arg, d.Help, func(o *Options, v string) error { return setField(o, f, v) }, d.Env...)
	o.PerComponent, o.Extension, o.Note = d.PerComponent, d.Extension, d.Note
	if _, isFlag := f.Value.(field.Flag); isFlag {
		o.Arg = NoArg
	}
	if d.Bare != "" {
		o.Arg = OptionalArg
	}
	if d.BatchOnly {
		o.For = Sbatch
	}
	return o
}

// only restricts the option to the given commands.
func (o Option) only(p Program) Option {
	o.For = p
	return o
}

// perComponent keeps later components of a heterogeneous job from inheriting the option.
func (o Option) perComponent() Option {
	o.PerComponent = true
	return o
}

// early marks an option that Slurm reads before the script, so that it is ignored in directives.
func (o Option) early() Option {
	o.Early = true
	return o
}

// rootOnly restricts the option to root.
func (o Option) rootOnly() Option {
	o.RootOnly = true
	return o
}

// aliasOf marks the option as another name for the named option.
func (o Option) aliasOf(name string) Option {
	o.AliasOf = name
	return o
}

// differs records, for the compatibility page, how the option's behavior differs from Slurm's.
func (o Option) differs(note string) Option {
	o.Note = note
	return o
}

// ignoreValue accepts and ignores a value for an option that needs none. note explains a difference
// from Slurm on the compatibility page, and is empty if there is none.
func (o Option) ignoreValue(note string) Option {
	o.IgnoreValue = true
	o.Note = note
	return o
}

// extension marks an option that Slurm does not have.
func (o Option) extension() Option {
	o.Extension = true
	return o
}

// rejectValues marks some of the option's values as unsupported. hint explains why, or what to use
// instead.
func (o Option) rejectValues(hint string, values ...string) Option {
	for _, v := range values {
		o.Rejected = append(o.Rejected, RejectedValue{v, hint})
	}
	return o
}

// optionTable returns all long options of sbatch(1) in Slurm 26.05, sorted by name. Callers must
// not modify them. The table is built on first use, because most commands do not need it and
// building it took a tenth of their startup time.
var optionTable = sync.OnceValue(func() []*Option {
	// One preallocated slice is shared by all topics: copying the entries would cost more than
	// creating them.
	table := make([]Option, 0, 160)
	for i := range field.All {
		if f := &field.All[i]; f.Option.Help != "" {
			table = append(table, declared(f))
		}
	}
	table = appendSizeOptions(table)
	table = appendGRESOptions(table)
	table = appendPlacementOptions(table)
	table = appendLifecycleOptions(table)
	table = appendIOOptions(table)
	table = appendContainerOptions(table)

	byName := make([]*Option, len(table))
	for i := range table {
		byName[i] = &table[i]
	}
	slices.SortStableFunc(byName, func(a, b *Option) int { return strings.Compare(a.Name, b.Name) })
	return byName
})

// Flags returns the job options of command p, for use with Getopt.
func Flags(p Program) []Flag {
	flags := make([]Flag, 0, len(optionTable()))
	for o := range optionsFor(p) {
		flags = append(flags, o.Flag)
	}
	return flags
}

// Describe returns copies of the options of command p, with Help and Note filled in for the
// unsupported and ignored ones.
func Describe(p Program) []Option {
	var out []Option
	for o := range optionsFor(p) {
		entry := *o
		switch {
		case entry.Unsupported != "":
			entry.Help = "not supported: " + entry.Unsupported
		case entry.IgnoredReason != "":
			entry.Help = "ignored: " + entry.IgnoredReason
			entry.Note = "ignored with a warning: " + entry.IgnoredReason
		}
		out = append(out, entry)
	}
	return out
}

func lookupOption(name string, p Program) *Option {
	for o := range optionsFor(p) {
		if o.Name == name {
			return o
		}
	}
	return nil
}

// optionsFor iterates over the options of any of the commands in p.
func optionsFor(p Program) iter.Seq[*Option] {
	return func(yield func(*Option) bool) {
		for _, o := range optionTable() {
			if o.For&p != 0 && !yield(o) {
				return
			}
		}
		if p == Sbatch {
			return
		}
		steps := stepTable()
		for i := range steps {
			if steps[i].For&p != 0 && !yield(&steps[i]) {
				return
			}
		}
	}
}
