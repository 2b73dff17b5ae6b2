package opt

import (
	"math"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// nodeListField and excludeField return storage for an unexpanded node list. Finish expands it.
func nodeListField(o *Options) *string { return unexpandedList(&o.Job.Placement.Nodes) }

func excludeField(o *Options) *string { return unexpandedList(&o.Job.Placement.Exclude) }

func unexpandedList(list *[]string) *string {
	*list = []string{""}
	return &(*list)[0]
}

// setConstraint stores the feature expression, converting the legacy "," operator to "&".
func setConstraint(o *Options, v string) error {
	if len(v) > maxValueLength {
		return errValueTooLong()
	}
	o.Job.Placement.Constraint = strings.ReplaceAll(v, ",", "&")
	return nil
}

func setPartition(o *Options, v string) error {
	o.Job.Partitions = nil
	for p := range strings.SplitSeq(v, ",") {
		if p != "" {
			o.Job.Partitions = append(o.Job.Partitions, p)
		}
	}
	return nil
}

func setDelayBoot(_ *Options, v string) error {
	minutes := strings.TrimPrefix(v, "-") // the value is unused, so its range does not matter
	isNumber := minutes != "" && slurm.AllDigits(minutes)
	if _, err := slurm.ParseTimeLimit(v); err != nil && !isNumber {
		return invalidValue("delay-boot")
	}
	return nil
}

func setExclusive(o *Options, v string) error {
	o.Step.ShareNodes = strings.EqualFold(v, "allocation")
	switch strings.ToLower(v) {
	case "", "exclusive", "allocation":
		o.Job.Placement.Sharing = job.Exclusive
	case "oversubscribe":
		o.Job.Placement.Sharing = job.Oversubscribe
	case "user":
		o.Job.Placement.Sharing = job.ExclusiveUser
	case "mcs":
		o.warnOnce("warning: --exclusive=mcs acts as --exclusive=user: Muster has no MCS labels")
		o.Job.Placement.Sharing = job.ExclusiveUser
	case "topo":
		o.Job.Placement.Sharing = job.ExclusiveTopo
	default:
		return invalidValue("exclusive")
	}
	return nil
}

// setDistribution validates and stores the task distribution (sbatch(1), -m).
func setDistribution(o *Options, v string) error {
	low := strings.ToLower(v)
	if n, ok := slurm.CutPrefixFold(low, "plane"); ok {
		size, has := strings.CutPrefix(n, "=")
		if k, ok := slurm.ParseDigits(size); !has || !ok || k < 1 {
			return &Error{Details: "Invalid plane size or size not specified", Text: "Invalid --distribution specification", Code: 255}
		}
		o.Job.Placement.Dist = low
		return nil
	}
	low = strings.TrimRight(strings.Replace(low, "hostfile", "arbitrary", 1), ":,") // hostfile is an older spelling
	levels, packing, hasPacking := strings.Cut(low, ",")
	if hasPacking && packing != "pack" && packing != "nopack" {
		return invalidValue("distribution")
	}
	for i, level := range strings.Split(levels, ":") {
		switch {
		case level == "*", level == "block", level == "cyclic":
		case i == 0 && !hasPacking && (level == "pack" || level == "nopack"): // without a comma
		case i > 0 && level == "fcyclic":
		case i == 0 && level == "arbitrary":
		default:
			return invalidValue("distribution")
		}
		if i > 2 {
			return invalidValue("distribution")
		}
	}
	o.Job.Placement.Dist = low
	return nil
}

// setNetwork accepts any value of --network, as Slurm does.
func setNetwork(o *Options, v string) error {
	if len(v) > 1024 {
		return o.submitError(api.CodeTooLong.Text())
	}
	o.Job.Placement.Network = v
	o.ExtraEnv = append(o.ExtraEnv, "SLURM_NETWORK="+v)
	if v != job.ChannelPerSegment {
		o.warnIgnored("network", "values other than "+job.ChannelPerSegment+" need a switch plugin")
	}
	return nil
}

// setSegment parses --segment, a number of nodes.
func setSegment(o *Options, v string) error {
	n := int64(0) // an empty value means no segments, like 0
	if v != "" {
		var err error
		if n, err = parseNumber("segment", v, 0, math.MaxUint16-2); err != nil {
			return invalidValue("segment")
		}
	}
	o.Job.Placement.Segment = uint32(n)
	return nil
}

// setSwitches parses --switches=count[@time].
func setSwitches(o *Options, v string) error {
	n, wait, hasWait := strings.Cut(v, "@")
	c, err := parseNumber("switches", n, 1, math.MaxInt32-1)
	if err != nil {
		return err
	}
	o.Job.Placement.Switches = uint32(c)
	if hasWait {
		o.setSwitchWait(wait)
	}
	return nil
}

func (o *Options) setSwitchWait(wait string) {
	seconds, err := slurm.ParseSeconds(wait)
	if err != nil || seconds > math.MaxUint32 {
		o.warnIgnored("switches=COUNT@TIME", "the time is not a finite duration, so the default applies")
		o.Job.Placement.SwitchWait = 0
		return
	}
	o.Job.Placement.SwitchWait = max(1, uint32(seconds)) // 0 stands for the default
}
