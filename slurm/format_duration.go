package slurm

import (
	"strconv"

	"muster/job"
)

// yearSeconds is the longest duration that squeue considers valid.
const yearSeconds = 365 * 86400

// AppendShortDuration appends s seconds as squeue and sinfo print them: M:SS, H:MM:SS or
// D-HH:MM:SS. A negative duration or one over a year is printed as INVALID.
func AppendShortDuration(dst []byte, s int64) []byte {
	if s < 0 || s > yearSeconds {
		return append(dst, "INVALID"...)
	}
	d := s / 86400
	h := s / 3600 % 24
	m := s / 60 % 60
	switch {
	case d > 0:
		dst = append(strconv.AppendInt(dst, d, 10), '-')
		dst = append(appendTwoDigits(dst, h), ':')
		dst = appendTwoDigits(dst, m)
	case h > 0:
		dst = append(strconv.AppendInt(dst, h, 10), ':')
		dst = appendTwoDigits(dst, m)
	default:
		dst = strconv.AppendInt(dst, m, 10)
	}
	return appendTwoDigits(append(dst, ':'), s%60)
}

// AppendDuration appends s seconds as scontrol and sacct print them: HH:MM:SS or D-HH:MM:SS.
func AppendDuration(dst []byte, s int64) []byte {
	if s < 0 {
		return append(dst, "INVALID"...)
	}
	if d := s / 86400; d > 0 {
		dst = append(strconv.AppendInt(dst, d, 10), '-')
	}
	dst = append(appendTwoDigits(dst, s/3600%24), ':')
	dst = append(appendTwoDigits(dst, s/60%60), ':')
	return appendTwoDigits(dst, s%60)
}

// AppendShortLimit appends a time limit as squeue prints it.
func AppendShortLimit(dst []byte, m job.Minutes) []byte {
	switch m {
	case job.Unlimited:
		return append(dst, "UNLIMITED"...)
	case 0:
		return append(dst, "NOT_SET"...)
	}
	return AppendShortDuration(dst, int64(m)*60)
}

// AppendLimit appends a time limit as scontrol and sacct print it.
func AppendLimit(dst []byte, m job.Minutes) []byte {
	if m == job.Unlimited {
		return append(dst, "UNLIMITED"...)
	}
	return AppendDuration(dst, int64(m)*60)
}

// AppendCPUTime appends us microseconds as in sacct's TotalCPU: MM:SS.mmm below one hour, and
// without milliseconds otherwise.
func AppendCPUTime(dst []byte, us uint64) []byte {
	s := int64(us / 1e6)
	ms := int64(us / 1000 % 1000)
	if s >= 3600 || s == 0 && ms == 0 {
		return AppendDuration(dst, s)
	}
	dst = append(appendTwoDigits(dst, s/60), ':')
	dst = append(appendTwoDigits(dst, s%60), '.')
	return appendTwoDigits(append(dst, '0'+byte(ms/100)), ms%100)
}

func appendTwoDigits(dst []byte, n int64) []byte {
	if n < 100 {
		return append(dst, '0'+byte(n/10), '0'+byte(n%10))
	}
	return strconv.AppendInt(dst, n, 10)
}
