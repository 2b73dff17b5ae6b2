package opt

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/gres"
	"muster/slurm"
)

// errGRES returns Slurm's error for an invalid GRES specification.
func errGRES() error {
	return &Error{Text: gres.ErrorText, Code: 1}
}

func setGRES(o *Options, v string) error {
	if strings.EqualFold(v, "help") || strings.EqualFold(v, "list") {
		return &HelpError{Text: "Valid gres options are:\n", ListGRES: true}
	}
	v = strings.TrimSuffix(v, ",")
	spec, err := gres.ParseSpec(strings.ReplaceAll(v, "=", ":"))
	if err != nil {
		return errGRES()
	}
	// Slurm 26.05 rejects --gres=gpu:8 in a job with --gpus-per-node=8, but earlier releases do not, and NeMo-Run
	// writes that.
	if !o.isExplicit("gpus-per-node") && slices.Equal(gpusOf(o.Job.GRES.PerNode), gpusOf(spec)) && len(gpusOf(spec)) > 0 {
		delete(o.set, "gpus-per-node")
	}
	o.gresGPU = len(gpusOf(spec)) > 0
	g := &o.Job.GRES
	g.NodeText = ""
	switch {
	case len(spec) == 0:
	case !o.gresGPU && o.set["gpus-per-node"] != Unset: // the two options add up
		spec = append(gpusOf(g.PerNode), spec...)
	default:
		g.NodeText = withGRESPrefix(v)
	}
	g.PerNode = spec
	return nil
}

func gpusOf(spec gres.Spec) gres.Spec {
	return slices.DeleteFunc(slices.Clone(spec), func(item gres.Item) bool { return item.Name != gres.GPU })
}

// withGRESPrefix formats a --gres list as Slurm displays it, with "gres/" before each item.
func withGRESPrefix(v string) string {
	items := strings.Split(v, ",")
	for i, item := range items {
		items[i] = "gres/" + strings.TrimPrefix(item, "gres/")
	}
	return strings.Join(items, ",")
}

func replaceGPUs(field *gres.Spec, v string) error {
	spec, err := gres.ParseCounts(gres.GPU, v)
	if err != nil {
		return errGRES()
	}
	*field = append(withoutGRES(*field, gres.GPU), spec...)
	return nil
}

func setGPUsPerNode(o *Options, v string) error {
	o.Job.GRES.NodeText = "" // the text must now be rebuilt to include the other --gres items
	return replaceGPUs(&o.Job.GRES.PerNode, v)
}

func setGPUs(o *Options, v string) error { return replaceGPUs(&o.Job.GRES.PerJob, v) }

func setGPUsPerSocket(o *Options, v string) error { return replaceGPUs(&o.Job.GRES.PerSocket, v) }

func setGPUsPerTask(o *Options, v string) error { return replaceGPUs(&o.Job.GRES.PerTask, v) }

// Reasons why GPU options have no effect.
const (
	reasonOnlyGPUBinding = "tasks can be bound only to GPUs"
	reasonNoGPUFreq      = "Muster does not change GPU frequencies"
)

func setGPUBind(o *Options, v string) error {
	if _, ok := gres.ParseBinding(v); !ok {
		return &Error{Text: "Invalid --gpu-bind argument: " + v, Code: 255}
	}
	o.storeGPUBind("gpu-bind", v)
	return nil
}

// storeGPUBind stores a valid or empty GPU binding that the named option gave.
func (o *Options) storeGPUBind(option, bind string) {
	if b, _ := gres.ParseBinding(bind); b.Incomplete {
		o.warnIgnored(option, strconv.Quote(bind)+" lacks a list or a positive count")
	}
	o.Job.GRES.Bind = bind
}

func setTRESBind(o *Options, v string) error {
	bind, others, ok := gres.SplitTRESBind(v)
	if !ok {
		return o.submitError(api.CodeTRES.Text())
	}
	for _, name := range others {
		o.warnIgnored("tres-bind=gres/"+name, reasonOnlyGPUBinding)
	}
	o.storeGPUBind("tres-bind", bind)
	return nil
}

// setGPUFreq records --gpu-freq for the job record and the job's environment.
func setGPUFreq(o *Options, v string) error {
	if !gres.ValidFrequency(v) {
		return &Error{Text: "Invalid --gpu-freq argument: gpu:" + v, Code: 255}
	}
	o.warnIgnored("gpu-freq", reasonNoGPUFreq)
	o.Job.GRES.Freq = "gpu:" + v
	o.ExtraEnv = append(o.ExtraEnv, "SLURM_GPU_FREQ="+v)
	return nil
}

// setTRESPerTask parses --tres-per-task, a list of cpu=N, gres/name[:type]=N and license/name=N. The
// controller reads the licenses from the text, with TaskLicenses.
func setTRESPerTask(o *Options, v string) error {
	var devices []string
	counted := false
	v = withTypeSlashes(v)
	for part := range strings.SplitSeq(v, ",") {
		if part == "" {
			continue
		}
		name, value, ok := strings.Cut(part, "=")
		if !ok {
			name, value, ok = strings.Cut(part, ":")
		}
		switch {
		case strings.EqualFold(name, "cpu") && ok:
			n, err := parseNumber("tres-per-task", value, 1, math.MaxUint16-2)
			if err != nil {
				n, _ := strconv.ParseInt(value, 10, 32)
				return &Error{Text: fmt.Sprintf("Invalid --tres-per-task=cpu=%d", n), Fatal: true, Code: 1}
			}
			if !counted { // the first cpu entry in a list wins
				o.Job.Size.CPUsPerTask = uint16(n)
				o.taskCPUs = true
				counted = true
			}
		case strings.HasPrefix(strings.ToLower(part), "gres/"):
			devices = append(devices, part[len("gres/"):])
			o.taskGPUs = o.taskGPUs || gresName(part) == gres.GPU
		case strings.HasPrefix(strings.ToLower(part), "license/"):
			if _, err := TaskLicenses(part, 1); err != nil {
				return o.submitError(api.CodeTRES.Text())
			}
		default:
			kind, _, _ := strings.Cut(strings.ToLower(name), "/")
			if slices.Contains([]string{"mem", "node", "billing", "energy", "vmem", "pages", "fs", "bb"}, kind) {
				return &Error{Text: "Invalid TRES for --tres-per-task: " + kind, Fatal: true, Code: 1}
			}
			return o.submitError(api.CodeTRES.Text())
		}
	}
	spec, err := gres.ParseSpec(strings.ReplaceAll(strings.Join(devices, ","), "=", ":"))
	if err != nil {
		return errGRES()
	}
	o.Job.GRES.TaskText = v
	if !o.taskGPUs && o.isExplicit("gpus-per-task") {
		spec = append(gpusOf(o.Job.GRES.PerTask), spec...)
	}
	o.Job.GRES.PerTask = spec
	return nil
}

// withTypeSlashes rewrites the older spellings gres:NAME and license:NAME in a TRES list.
func withTypeSlashes(list string) string {
	return strings.NewReplacer(",gres:", ",gres/", ",license:", ",license/").Replace("," + list)[1:]
}

// TaskLicenses returns the licenses that a --tres-per-task list requests for the given number of tasks, in
// the syntax of --licenses. It fails if a count is malformed or the total exceeds 32 bits.
func TaskLicenses(list string, tasks uint32) (string, error) {
	var totals []string
	for part := range strings.SplitSeq(withTypeSlashes(list), ",") {
		item, ok := slurm.CutPrefixFold(part, "license/")
		if !ok {
			continue
		}
		name, count, hasCount := strings.Cut(strings.Replace(item, "=", ":", 1), ":")
		if !hasCount {
			count = "1"
		}
		spec, err := gres.ParseCounts("license", count) // for its suffixes
		if err != nil || name == "" || len(spec) != 1 || spec[0].Type != "" || spec[0].Count > math.MaxUint32/uint64(max(1, tasks)) {
			return "", fmt.Errorf("%q is not a license with a valid count", part)
		}
		if spec[0].Count > 0 {
			totals = append(totals, fmt.Sprintf("%s:%d", name, spec[0].Count*uint64(tasks)))
		}
	}
	return strings.Join(totals, ","), nil
}

// gresName returns the name from gres/name[:type]=N.
func gresName(part string) string {
	name := part[len("gres/"):]
	if i := strings.IndexAny(name, ":="); i >= 0 {
		name = name[:i]
	}
	return name
}

// allowTaskSharing is the --gres-flags value that lets tasks open devices they are not bound to.
const allowTaskSharing = "allow-task-sharing"

// AllowsTaskSharing reports whether a --gres-flags list contains allow-task-sharing.
func AllowsTaskSharing(flags string) bool {
	return slices.ContainsFunc(strings.Split(flags, ","), func(word string) bool { return strings.EqualFold(word, allowTaskSharing) })
}

// setGRESFlags validates and stores --gres-flags.
func setGRESFlags(o *Options, v string) error {
	var seen [2]bool
	if sharing := "multiple-tasks-per-sharing"; strings.Contains(o.Job.GRES.Flags, sharing) && !strings.Contains(v, sharing) {
		v = strings.TrimPrefix(v+","+sharing, ",") // a repeated option replaces all flags but this one
	}
	for word := range strings.SplitSeq(v, ",") {
		switch strings.ToLower(word) {
		case "":
		case "disable-binding":
			seen[0] = true
		case "enforce-binding":
			seen[1] = true
		case "multiple-tasks-per-sharing":
		case allowTaskSharing:
			if o.in.Program != Srun {
				return &Error{Text: "--gres-flags=allow-task-sharing is only used with srun.", Code: 255}
			}
		default:
			return &Error{Text: "Invalid --gres-flags specification: " + word, Code: 255}
		}
	}
	if seen[0] && seen[1] {
		return &Error{Text: "Invalid --gres-flags combo: disable-binding and enforce-binding are mutually exclusive.", Code: 255}
	}
	o.Job.GRES.Flags = v
	return nil
}
