package opt

import (
	"cmp"
	"slices"
	"strings"
)

// exclusions lists the pairs of terms that Finish rejects; see terms.
var exclusions = [][2]string{
	{"mem", "mem-per-cpu"}, {"mem", "mem-per-gpu"}, {"mem-per-cpu", "mem-per-gpu"},
	{"exclusive", "oversubscribe"},
	{"core-spec", "thread-spec"},
	{"gpus-per-node", "gres=gpu"},
	{"cpus-per-task", "cpus-per-gpu"}, {"cpus-per-task", "tres-per-task=cpu"}, {"cpus-per-gpu", "tres-per-task=cpu"},
	{"gpus-per-task", "tres-per-task=gpu"},
	{"ntasks-per-gpu", "gpus-per-task"}, {"ntasks-per-gpu", "gpus-per-socket"}, {"ntasks-per-gpu", "ntasks-per-node"},
	{"ntasks-per-gpu", "tres-per-task=cpu"}, {"ntasks-per-gpu", "tres-per-task=gpu"},
	{"on-node-fail=requeue", "no-requeue"}, {"on-node-fail=fail", "requeue=expedite"},
}

// terms returns what an option asks for: its name or, if its conflicts depend on the value, name=item for each item.
func terms(name, value string) []string {
	if o := lookupOption(name, allPrograms); o != nil {
		name = cmp.Or(o.AliasOf, name)
	}
	if !slices.Contains([]string{"gres", "tres-per-task", "on-node-fail", "requeue"}, name) {
		return []string{name}
	}
	var out []string
	for item := range strings.SplitSeq(strings.ToLower(value), ",") {
		item = strings.TrimPrefix(strings.TrimPrefix(item, "gres/"), "gres:")
		if i := strings.IndexAny(item, ":="); i >= 0 {
			item = item[:i]
		}
		out = append(out, name+"="+item)
	}
	return out
}

// withoutExcluded returns an option's value without the items that the overrides exclude, such as the GPU of --gres=gpu:1,nvme:1.
// It reports whether anything remains of the option.
func withoutExcluded(name, value string, overrides []ParsedFlag) (string, bool) {
	var winners []string
	for _, g := range overrides {
		winners = append(winners, terms(g.Flag.Name, g.Value)...)
	}
	isExcluded := func(item string) bool {
		term := terms(name, item)[0]
		return slices.ContainsFunc(winners, func(winner string) bool {
			return slices.Contains(exclusions, [2]string{term, winner}) || slices.Contains(exclusions, [2]string{winner, term})
		})
	}
	items := slices.DeleteFunc(strings.Split(value, ","), isExcluded)
	return strings.Join(items, ","), len(items) > 0
}

// Override returns given followed by overrides, without what in given cannot be combined with these.
func Override(given, overrides []ParsedFlag) []ParsedFlag {
	var kept []ParsedFlag
	for _, g := range given {
		// Unlike other options, a container option that is repeated in one list does not replace its value.
		repeats := func(o ParsedFlag) bool { return containerKey(o.Flag.Name) == containerKey(g.Flag.Name) }
		isRepeated := strings.Contains(g.Flag.Name, "container-") && slices.ContainsFunc(overrides, repeats)
		if value, remains := withoutExcluded(g.Flag.Name, g.Value, overrides); remains && !isRepeated {
			g.Value = value
			kept = append(kept, g)
		}
	}
	return append(kept, overrides...)
}

func containerKey(name string) string { return cmp.Or(containerOpposites[name], name) }

// Prefer makes o skip the directives and input variables that cannot be combined with commandLine, where Slurm
// would reject the job. It must be called before they are applied.
func (o *Options) Prefer(commandLine []ParsedFlag) { o.preferred = commandLine }
