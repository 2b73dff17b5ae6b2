package slurm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/job"
	"muster/slurm/field"
)

// SetField parses text as the option of f would, and stores it in q. "" unsets the field. f must be a field.Number,
// Signal or Formatted. After an error, which names the option, the field's value is undefined.
func SetField(q *job.Request, f *field.Field, text string) (err error) {
	switch kind := f.Value.(type) {
	case field.Number:
		var n *uint32
		n, err = parseFieldNumber(kind, text)
		kind.Set(q, n)
	case field.Signal:
		*kind.At(q), err = parseFieldSignal(kind, text)
	default:
		err = kind.(field.Formatted).Parse(q, text)
	}
	if err != nil {
		return fmt.Errorf("invalid --%s %.80q: %w", f.Option.Name, text, err)
	}
	return nil
}

// FormatField returns the text for which SetField gives f the value that it has in q.
func FormatField(q *job.Request, f *field.Field) string {
	switch kind, isSignal := f.Value.(field.Signal); {
	case !isSignal || *kind.At(q) == job.Signal{}:
		return fmt.Sprint(f.In(q))
	case kind.IsWarning:
		return FormatCheckpointSignal(*kind.At(q))
	default:
		return strings.TrimSuffix(FormatSignal(*kind.At(q)), "@0")
	}
}

func parseFieldNumber(kind field.Number, text string) (*uint32, error) {
	if text == "" {
		return nil, nil
	}
	if kind.IsDuration {
		seconds, ok := parseDuration(text)
		if !ok || seconds > int64(kind.Max) {
			return nil, fmt.Errorf("use a time of up to %dd, such as 30s, 5m, MINUTES or HH:MM:SS", kind.Max/(24*3600))
		}
		return new(uint32(seconds)), nil
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n > uint64(kind.Max) {
		return nil, fmt.Errorf("use a number between 0 and %d", kind.Max)
	}
	return new(uint32(n)), nil
}

// parseDuration converts text in the format of --time, or a duration with units such as "90s", to
// seconds. It also reports whether text is valid.
func parseDuration(text string) (int64, bool) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if _, err := strconv.ParseUint(days, 10, 16); err == nil {
			text = days + "-0"
		}
	}
	seconds, err := ParseSeconds(text)
	if err != nil {
		d, err := time.ParseDuration(text)
		if err != nil || d%time.Second != 0 {
			return 0, false
		}
		seconds = int64(d / time.Second)
	}
	return seconds, seconds >= 0
}

func parseFieldSignal(kind field.Signal, text string) (job.Signal, error) {
	if text == "" {
		return job.Signal{}, nil
	}
	if kind.IsWarning {
		return ParseCheckpointSignal(text)
	}
	name, isShell := CutPrefixFold(text, "B:")
	number, ok := ParseSignalName(name)
	if !ok {
		return job.Signal{}, errors.New("use [B:]SIGNAL, such as USR1 or B:USR1")
	}
	return job.Signal{Number: number, Shell: isShell}, nil
}
