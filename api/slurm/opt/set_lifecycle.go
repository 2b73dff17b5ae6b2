package opt

import (
	"math"
	"strings"

	"muster/api/slurm"
	"muster/job"
)

func setBegin(o *Options, v string) error {
	t, err := slurm.ParseTime(v, o.in.Now, slurm.Future)
	if err != nil || t.IsZero() {
		return timeOptionError("begin", err)
	}
	o.Job.Timing.Begin = job.NewTime(t)
	return nil
}

func setDeadline(o *Options, v string) error {
	t, err := slurm.ParseTime(v, o.in.Now, slurm.Future)
	if err != nil || t.IsZero() {
		return timeOptionError("deadline", err)
	}
	o.Job.Timing.Deadline = job.NewTime(t)
	return nil
}

func timeOptionError(option string, err error) error {
	e := &Error{Text: "Invalid --" + option + " specification", Code: 255}
	if err != nil {
		e.Preamble = err.Error()
	}
	return e
}

func setKillOnInvalidDep(o *Options, v string) error {
	switch {
	case strings.EqualFold(v, "yes"):
		o.Job.KillOnInvalidDep = job.Yes
	case strings.EqualFold(v, "no"):
		o.Job.KillOnInvalidDep = job.No
	default:
		return invalidValue("kill-on-invalid-dep")
	}
	return nil
}

func setMailType(o *Options, v string) error {
	types, err := slurm.ParseMailTypes(v)
	if err != nil {
		return invalidValue("mail-type")
	}
	o.Job.Mail.Types = types
	return nil
}

func setMailUser(o *Options, v string) error {
	if !slurm.ValidMailUser(v) {
		return &Error{Text: "Invalid --mail-user specification: use one or more comma-separated addresses, without blanks, each starting with a letter or digit", Code: 255}
	}
	o.Job.Mail.User = v
	return nil
}

func setNice(o *Options, v string) error {
	if v == "" {
		o.Job.Nice = 100
		return nil
	}
	v = strings.TrimLeft(v, slurm.Blanks)
	digits := strings.TrimLeft(v, "+-")
	n, ok := slurm.ParseLongDigits(digits)
	limit := int64(math.MaxInt32 - 3)
	negative := strings.HasPrefix(v, "-")
	if negative {
		limit++
	}
	if !ok || len(digits)+1 < len(v) || int64(n) > limit {
		return &Error{Text: "Invalid --nice value, out of range (+/- 2147483645)", Code: 255}
	}
	if negative {
		n = -n
	}
	o.Job.Nice = int32(n)
	return nil
}

func setNoKill(o *Options, v string) error {
	switch strings.ToLower(v) {
	case "", "set":
		o.Job.NoKill = true
	case "off", "no":
		o.Job.NoKill = false
	default:
		return invalidValue("no-kill")
	}
	return nil
}

func setOOMKillStep(o *Options, v string) error {
	if v != "" && v != "0" && v != "1" {
		return invalidValue("oom-kill-step")
	}
	o.Step.KillOnOOM = v != "0"
	return nil
}

func setPriority(o *Options, v string) error {
	p := uint32(math.MaxUint32 - 2)
	if !strings.EqualFold(v, "TOP") {
		v = strings.TrimLeft(v, slurm.Blanks)
		n, ok := slurm.ParseLongDigits(v)
		switch {
		case strings.HasPrefix(v, "-"):
			return &Error{Text: "Priority must be >= 0", Code: 255}
		case ok && n > math.MaxUint32-2, !ok && v != "" && slurm.AllDigits(v):
			return &Error{Text: "Priority must be < 4294967294", Code: 255}
		case !ok:
			return invalidValue("priority")
		}
		p = uint32(n)
	}
	o.Priority = &p
	return nil
}

// setProfile parses --profile like Slurm, by searching the value for keywords.
func setProfile(o *Options, v string) error {
	has := func(word string) bool { return strings.Contains(strings.ToLower(v), word) }
	var kinds []string
	for _, kind := range []string{"Energy", "Lustre", "Network", "Task"} {
		if has("all") || has(strings.ToLower(kind)) {
			kinds = append(kinds, kind)
		}
	}
	switch {
	case has("none"):
		kinds = []string{"None"}
	case kinds == nil:
		return &Error{Text: "invalid --profile=" + v + " option", Code: 255}
	default:
		o.warnIgnored("profile", "Muster does not collect profiling data")
	}
	o.ExtraEnv = append(o.ExtraEnv, "SLURM_PROFILE="+strings.Join(kinds, ","))
	return nil
}

func (o *Options) setRequeue(yes bool) {
	o.Job.Requeue = yes
	o.set["requeue"] = FromCommandLine // records only that a choice was made; the source is irrelevant
}

func setRequeue(o *Options, v string) error {
	if v != "" {
		return invalidValue("requeue")
	}
	o.setRequeue(true)
	return nil
}

func setSignal(o *Options, v string) error {
	s, err := slurm.ParseSignal(v)
	if err != nil {
		return invalidValue("signal")
	}
	o.Job.Signal = s
	return nil
}

func setTime(o *Options, v string) error { return setTimeLimit(&o.Job.Timing.Limit, "time", v) }
func setTimeMin(o *Options, v string) error {
	return setTimeLimit(&o.Job.Timing.MinLimit, "time-min", v)
}

func setTimeLimit(field *job.Minutes, option, v string) error {
	m, err := slurm.ParseTimeLimit(v)
	if err != nil {
		return invalidValue(option)
	}
	*field = m
	return nil
}
