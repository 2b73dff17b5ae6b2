package opt

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"muster/internal/english"
	"muster/job"
	"muster/slurm"
)

func setBegin(o *Options, v string) error { return o.setTime("begin", v, &o.Job.Timing.Begin) }

func setDeadline(o *Options, v string) error { return o.setTime("deadline", v, &o.Job.Timing.Deadline) }

func (o *Options) setTime(option, value string, field *job.Time) error {
	t, note, err := slurm.ParseTimeNoting(value, o.in.Now, slurm.Future)
	if err != nil || t.IsZero() {
		return timeOptionError(option, err)
	}
	if note != "" {
		o.warnOnce("warning: --" + option + ": " + note)
	}
	*field = job.NewTime(t)
	return nil
}

func timeOptionError(option string, err error) error {
	e := &Error{Text: "Invalid --" + option + " specification", Code: 255}
	if err != nil {
		e.Preamble, e.Hint, _ = strings.Cut(err.Error(), "\n") // the cause goes below all of Slurm's lines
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
	for _, word := range slurm.UnknownMailTypes(v) {
		o.warnIgnored("mail-type="+english.Clip(word, 80), "there is no such event; the usual ones are BEGIN, END, FAIL and ALL")
	}
	if strings.Contains(strings.ToUpper(v), "STAGE_OUT") {
		o.warnIgnored("mail-type=STAGE_OUT", reasonNoBurstBuffers)
	}
	o.Job.Mail.Types = types
	return nil
}

// maxNice is the largest absolute value of --nice.
const maxNice = math.MaxInt32 - 2

// setNice parses --nice. Like Slurm, it uses the leading integer, or 0 if there is none.
func setNice(o *Options, v string) error {
	if v == "" {
		o.Job.Nice = 100
		return nil
	}
	number, rest := slurm.CutInteger(v)
	n, err := strconv.ParseInt(number, 10, 32)
	if number != "" && (err != nil || n > maxNice || n < -maxNice) {
		return &Error{Text: "Invalid --nice value, out of range (+/- 2147483645)", Code: 255}
	}
	if number == "" || rest != "" {
		o.warnOnce(fmt.Sprintf("warning: --nice=%.20q is not an integer; using %d", v, n))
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
	o.Job.OOMKillStep = job.Yes
	if v == "0" {
		o.Job.OOMKillStep = job.No
	}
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

func setProfile(o *Options, v string) error {
	types := job.ParseProfileTypes(v)
	if types == 0 {
		return &Error{Text: "invalid --profile=" + v + " option", Code: 255}
	}
	// A step has already inherited its job's value from SLURM_PROFILE.
	if types.WritesSamples() && o.in.InJob && !o.Job.Profile.WritesSamples() {
		o.warnIgnored("profile", "whole jobs are profiled, so give it to sbatch or salloc")
	}
	o.Job.Profile = types
	o.ExtraEnv = append(o.ExtraEnv, "SLURM_PROFILE="+types.String())
	return nil
}

func (o *Options) setRequeue(yes bool) {
	o.Job.Requeue = yes
	o.Job.Expedite = o.Job.Expedite && yes
	o.set["requeue"] = FromCommandLine // records only that a choice was made; the source is irrelevant
}

func setRequeue(o *Options, v string) error {
	switch {
	case strings.EqualFold(v, "expedite"):
		o.Job.Expedite = true
	case v != "":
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
		return &Error{Text: "Invalid --" + option + " specification", Hint: "give minutes, HOURS:MM:SS or DAYS-HH:MM:SS", Code: 255}
	}
	*field = m
	return nil
}
