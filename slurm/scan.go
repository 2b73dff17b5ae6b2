package slurm

import (
	"strconv"
	"strings"
)

// Blanks is the set of characters that may precede a number, which strtol(3) skips.
const Blanks = " \t"

// ParseLongDigits parses an unsigned decimal number of at most 18 digits.
func ParseLongDigits(s string) (int64, bool) {
	if s == "" || len(s) > 18 || !AllDigits(s) {
		return 0, false
	}
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil
}

// ParseDigits parses an unsigned decimal number of at most nine digits. The limit ensures that
// sums of a few such numbers cannot overflow.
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

// AllDigits reports whether s contains only decimal digits. It returns true for "".
func AllDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return true
}

// CutPrefixFold is like strings.CutPrefix but ignores case.
func CutPrefixFold(s, prefix string) (string, bool) {
	if len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix) {
		return s[len(prefix):], true
	}
	return s, false
}

// CutInteger splits s after its leading decimal integer, which may follow blanks and have a sign.
// number is "" if s does not start with one.
func CutInteger(s string) (number, rest string) {
	text := strings.TrimLeft(s, Blanks)
	digits := text
	if strings.HasPrefix(text, "+") || strings.HasPrefix(text, "-") {
		digits = text[1:]
	}
	rest = strings.TrimLeft(digits, "0123456789")
	if rest == digits {
		return "", s
	}
	return text[:len(text)-len(rest)], rest
}
