package opt

import (
	"slices"
	"strings"

	"muster/job"
	"muster/slurm"
)

// SiteVariable returns the name of the environment variable that passes a site-defined option's
// value to the job, its steps and the site's hooks, such as MUSTER_OPTION_IMAGE for --image.
func SiteVariable(name string) string {
	return slurm.SiteOptionPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// SiteFlag returns the Flag for a site-defined option.
func SiteFlag(name string, takesValue bool) Flag {
	f := Flag{Name: name, Extension: true}
	if takesValue {
		f.Arg = RequiredArg
	}
	return f
}

// IsJobOption reports whether sbatch, salloc or srun has a built-in option with the given name.
func IsJobOption(name string) bool { return lookupOption(name, allPrograms) != nil }

// Flags returns the command's options, including the site-defined ones.
func (in *Input) Flags() []Flag { return append(Flags(in.Program), in.Site...) }

// setSite stores a site-defined option. An option that takes no value is stored as "1".
func (o *Options) setSite(g ParsedFlag) {
	value := g.Value
	if g.Flag.Arg == NoArg {
		value = "1"
	}
	o.Job.Options = slices.DeleteFunc(o.Job.Options, func(s job.Option) bool { return s.Name == g.Flag.Name })
	o.Job.Options = append(o.Job.Options, job.Option{Name: g.Flag.Name, Value: value})
}
