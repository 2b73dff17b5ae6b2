// Package crontime parses crontab(5) schedules, including Slurm's scrontab extensions, and
// computes their next occurrence.
package crontime

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Schedule is a parsed cron schedule. The zero value never fires.
type Schedule struct {
	minute, hour, day, month, weekday uint64 // bit sets of the allowed values
	anyDay, anyWeekday                bool   // the field is *
	isFixedTime                       bool   // neither the minute nor the hour begins with *
}

// field describes one of the five fields of a schedule.
type field struct {
	name     string
	min, max int
	names    string // space-separated names of the values, starting at min
}

func fields() [5]field {
	return [5]field{
		{"minute", 0, 59, ""}, {"hour", 0, 23, ""}, {"day of month", 1, 31, ""},
		{"month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"},
		{"day of week", 0, 7, "sun mon tue wed thu fri sat"},
	}
}

// expandShorthand returns the five fields for a name such as @hourly, or "" if it is unknown. The
// last three names are Slurm's (scrontab(1)).
func expandShorthand(word string) string {
	switch strings.ToLower(word) {
	case "@yearly", "@annually":
		return "0 0 1 1 *"
	case "@monthly":
		return "0 0 1 * *"
	case "@weekly":
		return "0 0 * * 0"
	case "@daily", "@midnight":
		return "0 0 * * *"
	case "@hourly":
		return "0 * * * *"
	case "@elevenses":
		return "0 11 * * *"
	case "@fika":
		return "0 15 * * *"
	case "@teatime":
		return "0 16 * * *"
	}
	return ""
}

// Cut splits a crontab line into its schedule and its command. The schedule is the first word if
// that starts with @, and otherwise the first five words. ok is false if no command follows.
func Cut(line string) (times, rest string, ok bool) {
	count := 5
	line = strings.TrimLeft(line, " \t")
	if strings.HasPrefix(line, "@") {
		count = 1
	}
	left := line
	for range count {
		i := strings.IndexAny(left, " \t")
		if i < 0 {
			return "", "", false
		}
		left = strings.TrimLeft(left[i:], " \t")
	}
	return strings.TrimRight(line[:len(line)-len(left)], " \t"), left, left != ""
}

// Parse parses five cron fields or a shorthand such as @hourly. A field may contain numbers, month
// and day names, ranges, lists, steps and *. A schedule that can never fire, such as 30 February,
// is an error.
func Parse(text string) (Schedule, error) {
	if strings.HasPrefix(text, "@") {
		full := expandShorthand(text)
		if full == "" {
			return Schedule{}, fmt.Errorf("unknown schedule %q; use @yearly, @monthly, @weekly, @daily, @hourly, @elevenses, @fika, @teatime or five fields", text)
		}
		text = full
	}
	words := strings.Fields(text)
	if len(words) != 5 {
		return Schedule{}, fmt.Errorf("%q has %d fields, want minute, hour, day of month, month and day of week", text, len(words))
	}
	var sets [5]uint64
	for i, f := range fields() {
		set, err := f.parse(words[i])
		if err != nil {
			return Schedule{}, err
		}
		sets[i] = set
	}
	s := Schedule{minute: sets[0], hour: sets[1], day: sets[2], month: sets[3], weekday: sets[4], anyDay: words[2] == "*", anyWeekday: words[4] == "*"}
	s.isFixedTime = words[0][0] != '*' && words[1][0] != '*'
	if s.weekday>>7&1 != 0 { // 7 also means Sunday
		s.weekday |= 1
	}
	if s.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return Schedule{}, fmt.Errorf("schedule %q never fires: the day does not exist in those months", text)
	}
	return s, nil
}

// parse parses one field into a bit set.
func (f *field) parse(text string) (set uint64, err error) {
	for part := range strings.SplitSeq(text, ",") {
		span, step, stepped := strings.Cut(part, "/")
		low, high, err := f.parseRange(span)
		if err != nil {
			return 0, err
		}
		by := 1
		if stepped {
			if by, err = strconv.Atoi(step); err != nil || by < 1 || by > 60 {
				return 0, fmt.Errorf("%s: the step of %q must be a number from 1 to 60", f.name, part)
			}
			if high == low && span != "*" { // 5/10 means every 10 starting at 5
				high = f.max
			}
		}
		for n := low; n <= high; n += by {
			set |= 1 << n
		}
	}
	return set, nil
}

// parseRange parses *, a single value or a range.
func (f *field) parseRange(text string) (low, high int, err error) {
	if text == "*" {
		top := f.max
		if f.max == 7 {
			top = 6
		}
		return f.min, top, nil
	}
	a, b, ranged := strings.Cut(text, "-")
	if low, err = f.parseValue(a); err != nil {
		return 0, 0, err
	}
	high = low
	if ranged {
		if high, err = f.parseValue(b); err != nil {
			return 0, 0, err
		}
	}
	if high < low {
		return 0, 0, fmt.Errorf("%s: the range %q is descending", f.name, text)
	}
	return low, high, nil
}

func (f *field) parseValue(text string) (int, error) {
	for i, w := range strings.Fields(f.names) {
		if strings.EqualFold(w, text) {
			return f.min + i, nil
		}
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < f.min || n > f.max || text[0] == '+' {
		return 0, fmt.Errorf("%s: %q is not a value from %d to %d", f.name, text, f.min, f.max)
	}
	return n, nil
}

// maxSearchDays bounds the search of Next. The next 29 February can be eight years away.
const maxSearchDays = 9 * 366

// Next returns the first scheduled minute after t, in t's location, or the zero time if there is
// none. Clock changes are handled as in Vixie cron(8): a fixed time that is skipped fires right after
// the change, and one that is repeated fires only the first time. A schedule whose minute or hour
// begins with * fires whenever the clock shows a matching time.
func (s *Schedule) Next(t time.Time) time.Time {
	at := t.Truncate(time.Minute).Add(time.Minute)
	for { // over the periods between clock changes
		start, end := at.ZoneBounds()
		if !end.IsZero() && !end.After(at) { // ZoneBounds can end a leap year one day early
			end = at.Add(24 * time.Hour)
		}
		from := clockReading(at)
		if s.isFixedTime && !start.IsZero() {
			reached := clockReading(start.Add(-time.Minute)).Add(time.Minute)
			if at.Equal(start) || reached.After(from) {
				from = reached
			}
		}
		reading := s.firstReading(from)
		if reading.IsZero() {
			return time.Time{}
		}
		next := at.Add(max(0, reading.Sub(clockReading(at))))
		if end.IsZero() || next.Before(end) {
			return next
		}
		at = end
	}
}

// clockReading returns the time in UTC that has the same date and time of day as t.
func clockReading(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// firstReading returns the first scheduled clockReading at or after from, or the zero time.
func (s *Schedule) firstReading(from time.Time) time.Time {
	const day = 24 * time.Hour
	for at := from; at.Sub(from) < maxSearchDays*day; {
		switch {
		case !s.matchesDay(at):
			at = at.Truncate(day).Add(day)
		case s.hour>>at.Hour()&1 == 0:
			at = at.Truncate(time.Hour).Add(time.Hour)
		case s.minute>>at.Minute()&1 == 0:
			at = at.Add(time.Minute)
		default:
			return at
		}
	}
	return time.Time{}
}

// matchesDay reports whether the schedule fires on the day of t. If both the day of the month and
// the day of the week are restricted, either may match (crontab(5)).
func (s *Schedule) matchesDay(t time.Time) bool {
	if s.month>>int(t.Month())&1 == 0 {
		return false
	}
	day := s.day>>t.Day()&1 != 0
	weekday := s.weekday>>int(t.Weekday())&1 != 0
	if s.anyDay || s.anyWeekday {
		return day && weekday
	}
	return day || weekday
}
