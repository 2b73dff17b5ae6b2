package format

import (
	"cmp"
	"strconv"
	"strings"

	"muster/job"
)

// null is Slurm's placeholder for an unset string.
const null = "(null)"

// appendOr appends s, or fallback if s is empty.
func appendOr(dst []byte, s, fallback string) []byte {
	if s == "" {
		s = fallback
	}
	return append(dst, s...)
}

func appendUint[T ~uint8 | ~uint16 | ~uint32 | ~uint64](dst []byte, n T) []byte {
	return strconv.AppendUint(dst, uint64(n), 10)
}

// decimal formats n in base 10.
func decimal[N ~uint8 | ~uint16 | ~uint32 | ~uint64](n N) string {
	return strconv.FormatUint(uint64(n), 10)
}

// orNull returns s, or "(null)" if s is empty.
func orNull(s string) string { return cmp.Or(s, null) }

// boolDigit returns "1" for true and "0" for false.
func boolDigit(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// formatTime formats t, or returns none if t is 0.
func formatTime(x *Context, t job.Time, none string) string {
	return string(x.Times.Append(nil, t, none))
}

// joinOrDefault joins list with commas, or returns fallback if the result is empty.
func joinOrDefault(list []string, fallback string) string {
	return cmp.Or(strings.Join(list, ","), fallback)
}

// formatLimit formats a limit, where 0 means UNLIMITED.
func formatLimit(n *uint32) string {
	if n == nil {
		return "UNLIMITED"
	}
	return decimal(*n)
}

func yesNo(b bool) string {
	if b {
		return "YES"
	}
	return "NO"
}

func yesNoLower(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// AppendCountOrStar appends n, or * if n is 0.
func AppendCountOrStar(dst []byte, n uint16) []byte {
	if n == 0 {
		return append(dst, '*')
	}
	return appendUint(dst, n)
}

// appendCountOrNA appends n, or N/A if n is 0.
func appendCountOrNA(dst []byte, n uint16) []byte {
	if n == 0 {
		return append(dst, "N/A"...)
	}
	return appendUint(dst, n)
}

func countOrStar(n uint16) string { return string(AppendCountOrStar(nil, n)) }

// appendHundredths appends n/100 with two decimals; 62 becomes 0.62.
func appendHundredths(dst []byte, n uint64) []byte {
	return append(strconv.AppendUint(dst, n/100, 10), '.', '0'+byte(n/10%10), '0'+byte(n%10))
}

func abs(n int) int {
	if n < 0 {
		return -n
	}
	return n
}
