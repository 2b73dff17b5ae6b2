package opt

import (
	"slices"
	"strings"

	"muster/api/slurm"
	"muster/job"
)

// OptionVariable is the variable in which a job, its steps and the site's programs find
// what an option of the site's own was given: MUSTER_OPTION_IMAGE for --image.
func OptionVariable(name string) string {
	return slurm.SiteOptionPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// SiteFlag is the grammar of an option of the site's own.
func SiteFlag(name string, value bool) Flag {
	f := Flag{Name: name, Own: true}
	if value {
		f.Arg = RequiredArg
	}
	return f
}

// IsJobOption tells whether Slurm's commands for jobs have an option of that name.
func IsJobOption(name string) bool { return lookupOption(name, allPrograms) != nil }

// Flags is the grammar of the command's options, with those of the site.
func (in *Input) Flags() []Flag { return append(Flags(in.Program), in.Site...) }

// setSite sets an option of the site's own; one without a value is 1.
func (o *Options) setSite(g Given) {
	value := g.Value
	if g.Flag.Arg == NoArg {
		value = "1"
	}
	o.Job.Options = slices.DeleteFunc(o.Job.Options, func(s job.Option) bool { return s.Name == g.Flag.Name })
	o.Job.Options = append(o.Job.Options, job.Option{Name: g.Flag.Name, Value: value})
}
