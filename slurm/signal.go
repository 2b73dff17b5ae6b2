package slurm

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"syscall"

	"muster/job"
)

// signalNumbers lists the signal names that Slurm's commands accept, with their Linux numbers.
var signalNumbers = []struct {
	name   string
	number uint8
}{
	{"HUP", 1}, {"INT", 2}, {"QUIT", 3}, {"ABRT", 6}, {"KILL", 9}, {"ALRM", 14}, {"TERM", 15}, {"CHLD", 17},
	{"USR1", 10}, {"USR2", 12}, {"PIPE", 13}, {"URG", 23}, {"CONT", 18}, {"STOP", 19}, {"TSTP", 20},
	{"TTIN", 21}, {"TTOU", 22}, {"XCPU", 24},
}

// ParseSignalName parses a signal number from 1 to 64 or a case-insensitive name, with or without
// the SIG prefix.
func ParseSignalName(text string) (uint8, bool) {
	text = strings.TrimSpace(text)
	if n, ok := ParseDigits(text); ok {
		return uint8(n), n >= 1 && n <= 64
	}
	if rest, ok := CutPrefixFold(text, "SIG"); ok {
		text = rest
	}
	for _, s := range signalNumbers {
		if strings.EqualFold(text, s.name) {
			return s.number, true
		}
	}
	return 0, false
}

// ParseAnySignal is like ParseSignalName but accepts any number up to 255, as scancel does. A
// signal that the system lacks is never delivered.
func ParseAnySignal(text string) (uint8, bool) {
	if n, ok := ParseDigits(strings.TrimSpace(text)); ok && n <= math.MaxUint8 {
		return uint8(n), n > 0
	}
	return ParseSignalName(text)
}

// SignalName returns a signal's name without the SIG prefix, or its number if it has no known
// name.
func SignalName(n uint8) string {
	for _, s := range signalNumbers {
		if s.number == n {
			return s.name
		}
	}
	return strconv.Itoa(int(n))
}

// ParseSignal parses --signal: [{R|B}:]signal[@seconds]. seconds defaults to 60.
func ParseSignal(text string) (job.Signal, error) {
	errInvalid := errors.New("use [{R|B}:]signal[@seconds] with at most 65535 seconds")
	s := job.Signal{Before: 60}
	if flags, rest, ok := strings.Cut(text, ":"); ok {
		for _, f := range strings.ToUpper(flags) {
			switch f {
			case 'B':
				if s.Shell {
					return job.Signal{}, errInvalid
				}
				s.Shell = true
			case 'R':
				s.Resv = true
			default:
				return job.Signal{}, errInvalid
			}
		}
		text = rest
	}
	name, before, hasTime := strings.Cut(text, "@")
	n, ok := ParseSignalName(name)
	if !ok {
		return job.Signal{}, errInvalid
	}
	s.Number = n
	if hasTime {
		t, ok := ParseDigits(before)
		if !ok || t > 0xffff {
			return job.Signal{}, errInvalid
		}
		s.Before = uint16(t)
	}
	return s, nil
}

// FormatSignal formats s in the syntax of --signal. It returns "" if no signal is set.
func FormatSignal(s job.Signal) string {
	if s.Number == 0 {
		return ""
	}
	b := ""
	if s.Resv {
		b += "R"
	}
	if s.Shell {
		b += "B"
	}
	if b != "" {
		b += ":"
	}
	return b + SignalName(s.Number) + "@" + strconv.Itoa(int(s.Before))
}

// noSignal is the value of --checkpoint-signal for a job that only polls its checkpoint file.
const noSignal = "none"

// ParseCheckpointSignal parses the value of --checkpoint-signal, which is [B:]SIGNAL[@SECONDS] or
// none[@SECONDS]. In the result, Before is at least 1, and Number is 0 for "none".
func ParseCheckpointSignal(text string) (job.Signal, error) {
	name, _, _ := strings.Cut(text, "@")
	isNone := strings.EqualFold(name, noSignal)
	if isNone {
		text = "USR1" + text[len(name):] // any signal, to parse the seconds
	}
	s, err := ParseSignal(text)
	if err != nil || s.Resv || s.Before == 0 || s.Number == 0 {
		return job.Signal{}, errors.New("use [B:]SIGNAL[@SECONDS] or none[@SECONDS], with 1 to 65535 seconds")
	}
	if isNone {
		s.Number = 0
	}
	return s, nil
}

// FormatCheckpointSignal formats s in the syntax of --checkpoint-signal.
func FormatCheckpointSignal(s job.Signal) string {
	if s.Number == 0 {
		return noSignal + "@" + strconv.Itoa(int(s.Before))
	}
	return FormatSignal(s)
}

// DescribeSignal returns the description of a signal as glibc's strsignal(3) words it.
func DescribeSignal(n uint8) string {
	const firstRealTime, lastRealTime = 34, 64 // the C library keeps 32 and 33 for itself
	switch {
	case n >= 1 && n <= 31:
		text := syscall.Signal(n).String()
		return strings.ToUpper(text[:1]) + text[1:]
	case n >= firstRealTime && n <= lastRealTime:
		return fmt.Sprintf("Real-time signal %d", n-firstRealTime)
	}
	return fmt.Sprintf("Unknown signal %d", n)
}
