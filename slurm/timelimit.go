package slurm

import (
	"errors"
	"math"
	"strings"

	"muster/job"
)

// errTimeLimit is the error of ParseTimeLimit and ParseSeconds. The caller adds the option's name.
var errTimeLimit = errors.New("invalid time: use minutes, minutes:seconds, hours:minutes:seconds, days-hours[:minutes[:seconds]] or UNLIMITED")

// unlimitedSeconds is the result of ParseSeconds for UNLIMITED.
const unlimitedSeconds = math.MaxInt64

// ParseTimeLimit parses a time limit as for --time (sbatch(1)), rounding up to whole minutes. 0,
// -1, INFINITE and UNLIMITED give job.Unlimited.
func ParseTimeLimit(text string) (job.Minutes, error) {
	s, err := ParseSeconds(text)
	switch {
	case err != nil:
		return 0, err
	case s == unlimitedSeconds || s == 0:
		return job.Unlimited, nil
	}
	m := (s + 59) / 60
	if m >= int64(job.Unlimited) {
		return 0, errTimeLimit
	}
	return job.Minutes(m), nil
}

// ParseSeconds parses a duration in the syntax of --time and returns it in seconds, or
// math.MaxInt64 for UNLIMITED.
func ParseSeconds(text string) (int64, error) {
	switch strings.ToUpper(text) {
	case "-1", "INFINITE", "UNLIMITED":
		return unlimitedSeconds, nil
	}
	days, clock, hasDays := strings.Cut(text, "-")
	if !hasDays {
		clock = text
		days = "0"
	}
	if hasDays && clock == "" { // "2-" means two days
		clock = "0"
	}
	d, ok := ParseDigits(days)
	if !ok {
		return 0, errTimeLimit
	}
	parts := strings.Split(clock, ":")
	if len(parts) > 3 {
		return 0, errTimeLimit
	}
	var n [3]int64
	for i, p := range parts {
		n[i], ok = ParseDigits(p)
		if !ok {
			return 0, errTimeLimit
		}
	}
	switch {
	case hasDays, len(parts) == 3:
		return d*86400 + n[0]*3600 + n[1]*60 + n[2], nil
	default:
		return n[0]*60 + n[1], nil
	}
}
