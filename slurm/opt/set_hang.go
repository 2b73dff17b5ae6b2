package opt

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/job"
	"muster/slurm"
)

// timeoutSetter returns the setter of an option whose value has a format that parseDuration accepts.
func timeoutSetter(name string, field func(*Options) *uint32) func(*Options, string) error {
	return func(o *Options, v string) error {
		seconds, ok := parseDuration(v)
		if !ok || seconds < 1 || seconds > job.MaxHangTimeout {
			return &Error{Code: 1, Text: fmt.Sprintf("invalid --%s %q: use a time between 1s and 365d, such as 30s, 5m, MINUTES or HH:MM:SS", name, v)}
		}
		*field(o) = uint32(seconds)
		return nil
	}
}

// parseDuration converts text in the format of --time, or a duration with units such as "90s", to
// seconds. It also reports whether text is valid.
func parseDuration(text string) (int64, bool) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if _, err := strconv.ParseUint(days, 10, 16); err == nil {
			text = days + "-0"
		}
	}
	seconds, err := slurm.ParseSeconds(text)
	if err != nil {
		d, err := time.ParseDuration(text)
		if err != nil || d%time.Second != 0 {
			return 0, false
		}
		seconds = int64(d / time.Second)
	}
	return seconds, seconds >= 0
}

func setProgress(o *Options, v string) error {
	recovery := &o.Job.Recovery
	path, isFile := strings.CutPrefix(v, "file:")
	recovery.ProgressFile = ""
	switch {
	case v == "output":
		recovery.Progress = job.ProgressOutput
	case v == "notify":
		recovery.Progress = job.ProgressNotify
	case isFile && path != "":
		recovery.Progress = job.ProgressFile
		recovery.ProgressFile = path
	default:
		return &Error{Code: 1, Text: fmt.Sprintf("invalid --progress %q: use output, file:PATH or notify", v)}
	}
	return nil
}

// checkHangDetection checks --hang-timeout, --progress and --startup-timeout against the other options.
func (o *Options) checkHangDetection() error {
	if o.set["progress"] != Unset && o.Job.Recovery.HangTimeout == 0 {
		return &Error{Code: 1, Text: "--progress requires --hang-timeout"}
	}
	if err := o.Job.ValidateHangDetection(); err != nil {
		return &Error{Code: 1, Text: err.Error()}
	}
	return nil
}
