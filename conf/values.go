package conf

import (
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // hosts may lack a time zone database

	"muster/internal/hostlist"
	"muster/job"
)

// parseCount parses a positive number.
func parseCount(v any) (uint32, error) {
	n, ok := v.(int64)
	if !ok || n < 1 || n > 1<<31 {
		return 0, fmt.Errorf("want a positive number, got %s", describe(v))
	}
	return uint32(n), nil
}

// parseSeconds parses a duration in whole seconds, written as 30, "30s", "5m", "2h" or "7d".
func parseSeconds(v any) (uint32, error) {
	ms, err := parseDuration(v, 1000)
	if err != nil {
		return 0, err
	}
	if ms%1000 != 0 || ms/1000 >= 1<<32-1 {
		return 0, fmt.Errorf("want whole seconds below 2^32, got %s", describe(v))
	}
	return uint32(ms / 1000), nil
}

// parseMilliseconds parses a positive duration, written as 250, "250ms" or "1s".
func parseMilliseconds(v any) (uint32, error) {
	ms, err := parseDuration(v, 1)
	if err != nil {
		return 0, err
	}
	if ms < 1 || ms >= 1<<32 {
		return 0, fmt.Errorf("want 1 millisecond to 49 days, got %s", describe(v))
	}
	return uint32(ms), nil
}

// parseDuration parses a duration into milliseconds. unit is the number of milliseconds that a bare
// integer stands for.
func parseDuration(v any, unit int64) (int64, error) {
	const maxMillis = int64(1) << 42 // well over a century, far from overflow
	text, isText := v.(string)
	n, ok := v.(int64)
	if isText {
		digits := strings.TrimRight(text, "mshd")
		parsed, err := strconv.ParseInt(digits, 10, 64)
		units := map[string]int64{"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
		n = parsed
		unit = units[text[len(digits):]]
		ok = err == nil
	}
	inRange := unit != 0 && n >= 0 && n <= maxMillis/unit
	if !ok || !inRange {
		return 0, fmt.Errorf(`want a time such as "30s", "5m", "2h" or "7d", got %s`, describe(v))
	}
	return n * unit, nil
}

// parseMinutes parses a job time limit in one of Slurm's formats: 30 (minutes), "5:00", "1:30:00",
// "2-12", "1-00:00:00" or "UNLIMITED", or a duration such as "2d". Seconds are rounded up to minutes.
// Unlike for a job, 0 does not mean UNLIMITED.
func parseMinutes(v any) (uint32, error) {
	switch v := v.(type) {
	case int64:
		if v >= 0 && v < 1<<31 {
			return uint32(v), nil
		}
	case string:
		if strings.EqualFold(v, "UNLIMITED") || strings.EqualFold(v, "INFINITE") {
			return uint32(job.Unlimited), nil
		}
		if s, ok := parseTimeLimit(v); ok && s < 1<<36 {
			return uint32((s + 59) / 60), nil
		}
		if ms, err := parseDuration(v, 0); err == nil && ms > 0 {
			return uint32((ms + 59_999) / 60_000), nil
		}
	}
	return 0, fmt.Errorf(`want minutes, or a time such as "2d", "1:30:00", "1-00:00:00" or "UNLIMITED", got %s`, describe(v))
}

// parseTimeLimit parses the numeric formats of a time limit into seconds.
func parseTimeLimit(text string) (int64, bool) {
	days, clock, hasDays := strings.Cut(text, "-")
	if !hasDays {
		days = "0"
		clock = text
	}
	total, ok := parseUint31(days)
	fields := strings.Split(clock, ":")
	// The first field is hours if there are days or three fields, and minutes otherwise.
	units := []int64{60, 1}
	if hasDays || len(fields) == 3 {
		units = []int64{3600, 60, 1}
	}
	if !ok || len(fields) > len(units) {
		return 0, false
	}
	total *= 86400
	for i, f := range fields {
		n, ok := parseUint31(f)
		if !ok {
			return 0, false
		}
		total += n * units[i]
	}
	return total, true
}

func parseUint31(s string) (int64, bool) {
	n, err := strconv.ParseUint(s, 10, 31)
	return int64(n), err == nil
}

// parseMegabytes parses an amount of memory or disk into MB of 2^20 bytes: 4000, "4000M", "64G", "1T".
func parseMegabytes(v any) (uint64, error) {
	const maxMB = 1 << 43 // 2^63 bytes
	switch v := v.(type) {
	case int64:
		if v >= 0 && v < maxMB {
			return uint64(v), nil
		}
	case string:
		digits := strings.TrimRight(v, "MGTP")
		n, err := strconv.ParseUint(digits, 10, 43)
		shift, ok := map[string]uint{"": 0, "M": 0, "G": 10, "T": 20, "P": 30}[v[len(digits):]]
		if err == nil && ok && n < maxMB>>shift {
			return n << shift, nil
		}
	}
	return 0, fmt.Errorf(`want MB, or a size such as "4000M" or "64G", got %s`, describe(v))
}

// parsePorts parses a single port for a group of daemons (6818) or one port per daemon ("[7001-7004]").
func parsePorts(v any) ([]uint16, error) {
	names := []string{}
	switch v := v.(type) {
	case int64:
		names = append(names, strconv.FormatInt(v, 10))
	case string:
		var err error
		if names, err = hostlist.Expand(v); err != nil {
			return nil, err
		}
	}
	var ports []uint16
	for _, name := range names {
		n, err := strconv.ParseUint(name, 10, 16)
		if err != nil || n == 0 {
			return nil, fmt.Errorf("invalid port %s; want 1 to 65535", name)
		}
		ports = append(ports, uint16(n))
	}
	if len(ports) == 0 {
		return nil, fmt.Errorf(`want a port from 1 to 65535 or a list such as "[7001-7004]", got %s`, describe(v))
	}
	return ports, nil
}

// parseCounts parses a list of positive numbers.
func parseCounts(v any) ([]uint32, error) {
	list, ok := v.([]any)
	if !ok {
		return nil, fmt.Errorf("want a list of numbers, got %s", describe(v))
	}
	counts := make([]uint32, len(list))
	for i := range list {
		var err error
		if counts[i], err = parseCount(list[i]); err != nil {
			return nil, err
		}
	}
	return counts, nil
}

// parseBytes is like parseMegabytes, but returns bytes.
func parseBytes(v any) (uint64, error) {
	mb, err := parseMegabytes(v)
	return mb << 20, err
}

func parseNumber(v any, limit uint64) (uint64, error) {
	n, ok := v.(int64)
	if !ok || n < 0 || uint64(n) > limit {
		return 0, fmt.Errorf("want a number from 0 to %d, got %s", limit, describe(v))
	}
	return uint64(n), nil
}

func parseBool(v any) (bool, error) {
	if b, ok := v.(bool); ok {
		return b, nil
	}
	return false, fmt.Errorf("want true or false, got %s", describe(v))
}

func parseNegated(v any) (bool, error) {
	b, err := parseBool(v)
	return !b, err
}

// asList returns the items of a list. A single value is a list of one.
func asList(v any) []any {
	if items, ok := v.([]any); ok {
		return items
	}
	return []any{v}
}

// parsePath accepts an absolute path, or "" for none.
func parsePath(name string) (string, error) {
	if name != "" && !path.IsAbs(name) {
		return "", fmt.Errorf("%q: want an absolute path or an empty string", name)
	}
	return name, nil
}

func parsePattern(pattern string) (string, error) {
	if _, err := path.Match(pattern, ""); err != nil {
		return "", fmt.Errorf("%q is not a valid pattern", pattern)
	}
	return pattern, nil
}

func parsePathPattern(pattern string) (string, error) {
	if _, err := parsePath(pattern); err != nil {
		return "", err
	}
	return parsePattern(pattern)
}

func parseDirectory(dir string) (string, error) {
	if !isCleanSubdir(dir) {
		return "", fmt.Errorf("%q: want an absolute directory on the nodes", dir)
	}
	return dir, nil
}

func parseTimeZone(name string) (string, error) {
	if !zoneExists(name) {
		return "", fmt.Errorf("%q is not a time zone; use an IANA name such as Europe/Berlin", name)
	}
	return name, nil
}

// zoneExists reports whether name is an IANA time zone. "Local" is not, because it could differ between controllers.
func zoneExists(name string) bool {
	if name == "" || name == "Local" {
		return false
	}
	_, err := time.LoadLocation(name)
	return err == nil
}
