package opt

import (
	"slices"
	"strings"
	"sync"

	"muster/api/slurm"
)

// Option is one line of the table of job options. The same table makes the
// grammar, the directive reader, the input variables and the help text.
type Option struct {
	Flag           // Set is nil if Refuse says something
	Env   []string // sbatch's input variables, a later one wins
	For   Program
	Each  bool      // not taken over by later components of a heterogeneous job
	Early bool      // read from the command line and the environment only
	Root  bool      // Slurm lets only root give it, and says so to others first
	Never []Refusal // single values that are refused
	Also  string    // the option that this is another name of
	Set   func(o *Options, value string) error
	Idle  string // why nodes do nothing about it; "" if they do
	Help  string // one line for --help; OptionHelp makes that of a refused option and of an idle one
}

// Refusal is a value of an option that Slurm knows and that is refused here.
type Refusal struct {
	Value   string // in any case; alone or between commas
	Instead string // what to use
}

// opt, req and flag make table lines: an option with an optional value, a
// required one, or none.
func opt(name string, short byte, help string, set func(*Options, string) error, env ...string) Option {
	return Option{Flag: Flag{Name: name, Short: short, Arg: OptionalArg}, Env: env, For: allPrograms, Help: help, Set: set}
}

func req(name string, short byte, help string, set func(*Options, string) error, env ...string) Option {
	return Option{Flag: Flag{Name: name, Short: short, Arg: RequiredArg}, Env: env, For: allPrograms, Help: help, Set: set}
}

func flag(name string, short byte, help string, set func(*Options), env ...string) Option {
	return Option{Flag: Flag{Name: name, Short: short, Arg: NoArg}, Env: env, For: allPrograms, Help: help,
		Set: func(o *Options, _ string) error {
			set(o)
			return nil
		}}
}

// no makes the line of an option that is refused.
func no(name string, short byte, arg Arg, why string, env ...string) Option {
	return Option{Flag: Flag{Name: name, Short: short, Arg: arg, Refuse: why}, Env: env, For: allPrograms}
}

// idle makes the line of an option that is read and told to the job, and that nodes do nothing
// about: who gives it is warned. variables are what the job is told.
func idle(name string, arg Arg, why string, variables func(value string) ([]string, error), env ...string) Option {
	o := Option{Flag: Flag{Name: name, Arg: arg}, Env: env, For: allPrograms, Idle: why}
	o.Set = func(o *Options, value string) error {
		tell, err := variables(value)
		if err == nil && len(value) > 1024 {
			return o.notSubmitted(slurm.TextTooLong)
		}
		o.ExtraEnv = append(o.ExtraEnv, tell...)
		if err == nil {
			o.warnIdle(name, why)
		}
		return err
	}
	return o
}

// warnIdle says that an option has no effect, unless the job has it from who was told so.
func (o *Options) warnIdle(name, why string) {
	if o.from != FromEnvironment || !o.in.InJob {
		o.warnOnce("warning: --" + name + " has no effect here: " + why)
	}
}

func (o Option) only(p Program) Option {
	o.For = p
	return o
}
func (o Option) each() Option {
	o.Each = true
	return o
}
func (o Option) early() Option {
	o.Early = true
	return o
}
func (o Option) root() Option {
	o.Root = true
	return o
}

// also says of which option this is another name.
func (o Option) also(name string) Option {
	o.Also = name
	return o
}

// differs says how an option that works is not quite Slurm's.
func (o Option) differs(how string) Option {
	o.Note = how
	return o
}

// lenient lets a value stand where Slurm takes none.
func (o Option) lenient(why string) Option {
	o.Lenient = true
	o.Note = why
	return o
}

// own marks an option that Slurm has not.
func (o Option) own() Option {
	o.Own = true
	return o
}

// but names values that are refused, and what to use instead of them.
func (o Option) but(instead string, values ...string) Option {
	for _, v := range values {
		o.Never = append(o.Never, Refusal{v, instead})
	}
	return o
}

// optionTable has all long options of sbatch(1) of Slurm 26.05 by name. It is
// never changed, and made when it is first asked for: most commands do without it,
// and making it took a tenth of their start.
var optionTable = sync.OnceValue(func() []*Option {
	table := make([]Option, 0, 128) // room for all: to move them, or to keep a list of each kind, costs more than to make them
	table = runOptions(lifeOptions(placeOptions(deviceOptions(sizeOptions(table)))))
	byName := make([]*Option, len(table))
	for i := range table {
		byName[i] = &table[i]
	}
	slices.SortStableFunc(byName, func(a, b *Option) int { return strings.Compare(a.Name, b.Name) })
	return byName
})
