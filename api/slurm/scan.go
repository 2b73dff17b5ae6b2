package slurm

import (
	"strconv"
	"strings"
)

// Blanks are what numbers may have before them, as strtol(3) passes over them.
const Blanks = " \t"

// ParseLongDigits reads a decimal number of at most 18 digits.
func ParseLongDigits(s string) (int64, bool) {
	if s == "" || len(s) > 18 || !AllDigits(s) {
		return 0, false
	}
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil
}

// ParseDigits reads a decimal number of at most nine digits, so that no sum of a few
// of them can overflow.
func ParseDigits(s string) (int64, bool) {
	if s == "" || len(s) > 9 {
		return 0, false
	}
	var n int64
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
		n = n*10 + int64(s[i]-'0')
	}
	return n, true
}

func AllDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return true
}

// CutPrefixFold is strings.CutPrefix without regard to case.
func CutPrefixFold(s, prefix string) (string, bool) {
	if len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix) {
		return s[len(prefix):], true
	}
	return s, false
}
