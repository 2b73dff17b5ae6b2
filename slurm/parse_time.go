package slurm

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"muster/internal/textfile"
	"muster/internal/timezone"
)

// TimeError reports an invalid time specification. Slurm prints it on its own line before the
// option's error.
type TimeError struct {
	Text string
	Pos  int // byte offset at which parsing failed
	// Cause is what is wrong with a time that has an accepted form.
	Cause string
}

const timeForms = "write a time as 2027-03-04, 2027-03-04T21:00[:00], MM/DD[/YY], 21:00, 9:00pm, tomorrow or now+2hours " +
	"(or seconds, minutes, days, weeks), in local time and without a zone"

// Error returns Slurm's message, and the cause or the accepted forms on a second line.
func (e *TimeError) Error() string {
	return fmt.Sprintf("Invalid time specification (pos=%d): %s\n%s", e.Pos, e.Text, cmp.Or(e.Cause, timeForms+textfile.Note(e.Text)))
}

// Direction selects whether an incomplete time is resolved toward the future or the past.
type Direction uint8

// Directions for ParseTime. For example, --begin uses Future and sacct -S uses Past.
const (
	Future Direction = iota
	Past
)

// namedTimes lists the named times of day (sbatch(1), --begin).
var namedTimes = []struct {
	word string
	hour int
}{{"midnight", 0}, {"noon", 12}, {"elevenses", 11}, {"fika", 15}, {"teatime", 16}}

// ParseTime parses a time as for --begin. It accepts:
//   - now[{+|-}count[unit]], today, tomorrow
//   - midnight, noon, elevenses, fika, teatime
//   - HH:MM[:SS] [AM|PM]
//   - MMDD[YY], MM/DD[/YY], MM.DD[.YY], YYYY-MM-DD[THH:MM[:SS]]
//   - uts followed by Unix seconds
//
// Missing parts are filled in from now, in now's time zone. An empty text gives the zero time.
func ParseTime(text string, now time.Time, dir Direction) (time.Time, error) {
	t, _, err := ParseTimeNoting(text, now, dir)
	return t, err
}

// ParseTimeNoting is ParseTime for a caller that has a user to tell. If many people would read the date in text
// differently, as with 04.03.27, note says how it was read.
func ParseTimeNoting(text string, now time.Time, dir Direction) (t time.Time, note string, err error) {
	r := timeParser{text: textfile.Plain(text), now: now, dir: dir, hour: -1, month: -1, year: -1}
	if t, err = r.parse(); err == nil && r.isAmbiguous {
		note = fmt.Sprintf("%s is read with the month first, as %s; write YYYY-MM-DD to leave no doubt", r.text, t.Format("January 2, 2006"))
	}
	return t, note, err
}

func (r *timeParser) parse() (time.Time, error) {
	text := r.text
	if rest, ok := CutPrefixFold(text, "uts"); ok {
		n, valid := ParseDigits(rest)
		if !valid && len(rest) == 10 {
			hi, ok1 := ParseDigits(rest[:1])
			lo, ok2 := ParseDigits(rest[1:])
			n = hi*1e9 + lo
			valid = ok1 && ok2
		}
		if !valid || n < 1000000 {
			return time.Time{}, &TimeError{Text: text}
		}
		return time.Unix(n, 0).In(r.now.Location()), nil
	}
	for r.pos < len(text) {
		start := r.pos
		if !r.parseKeyword() && (r.pos != start || !r.parseNumeric()) { // if a keyword matched only partly, do not try a number
			return time.Time{}, &TimeError{Text: text, Pos: r.pos}
		}
	}
	return r.resolve()
}

// timeParser holds the state of one ParseTime call. hour, month and year are -1 until they are
// set.
type timeParser struct {
	text                 string
	now                  time.Time
	dir                  Direction
	pos                  int
	hour, minute, second int
	year, month, day     int
	hasClock, hasDate    bool // in digits; a second one, such as the zone in 09:00-05:00, is an error
	dayPos               int
	isAmbiguous          bool
}

// parseKeyword consumes a separator or keyword at the current position and reports whether it
// succeeded.
func (r *timeParser) parseKeyword() bool {
	rest := r.text[r.pos:]
	if strings.IndexByte(" \t-T", rest[0]) >= 0 {
		// A T separates the date from the time, unless it starts a keyword.
		_, today := CutPrefixFold(rest, "today")
		_, tomorrow := CutPrefixFold(rest, "tomorrow")
		_, teatime := CutPrefixFold(rest, "teatime")
		if !today && !tomorrow && !teatime {
			r.pos++
			return true
		}
	}
	for _, d := range namedTimes {
		if _, ok := CutPrefixFold(rest, d.word); ok {
			r.hour = d.hour
			r.minute = 0
			r.second = 0
			r.pos += len(d.word)
			return true
		}
	}
	if _, ok := CutPrefixFold(rest, "today"); ok {
		r.setDate(r.now)
		r.pos += len("today")
		return true
	}
	if _, ok := CutPrefixFold(rest, "tomorrow"); ok {
		r.setDate(r.now.Add(24 * time.Hour))
		r.pos += len("tomorrow")
		return true
	}
	if _, ok := CutPrefixFold(rest, "now"); ok {
		return r.parseNow()
	}
	return false
}

// setDate sets the year, month and day from t.
func (r *timeParser) setDate(t time.Time) {
	y, m, d := t.Date()
	r.year = y
	r.month = int(m)
	r.day = d
}

// durationUnits lists the units allowed after now+N. Each plural precedes its singular, which is a
// prefix of it.
var durationUnits = []struct {
	word    string
	seconds int64
}{
	{"seconds", 1}, {"second", 1}, {"minutes", 60}, {"minute", 60}, {"hours", 3600}, {"hour", 3600},
	{"days", 86400}, {"day", 86400}, {"weeks", 604800}, {"week", 604800},
}

// parseNow consumes now, now+N or now-N, with an optional unit.
func (r *timeParser) parseNow() bool {
	p := r.pos + len("now")
	for p < len(r.text) && (r.text[p] == ' ' || r.text[p] == '\t') {
		p++
	}
	var delta int64
	if p < len(r.text) {
		sign := int64(1)
		switch r.text[p] {
		case '+':
		case '-':
			sign = -1
		default:
			r.pos = p
			return false
		}
		n, end, ok := parseOffset(r.text, p+1)
		if !ok {
			r.pos = end - 1
			return false
		}
		delta = sign * n
		p = end
	}
	t := r.now.Add(time.Duration(delta) * time.Second)
	r.setDate(t)
	r.hour, r.minute, r.second = t.Clock()
	r.pos = p
	return true
}

// parseOffset parses a count and an optional unit at text[p:]. It returns the number of seconds
// and the position at which it stopped.
func parseOffset(text string, p int) (int64, int, bool) {
	for p < len(text) && text[p] == ' ' {
		p++
	}
	start := p
	for p < len(text) && text[p] >= '0' && text[p] <= '9' {
		p++
	}
	n, ok := ParseDigits(text[start:p])
	if !ok {
		return 0, p, false
	}
	for p < len(text) && text[p] == ' ' {
		p++
	}
	for _, u := range durationUnits {
		if _, ok := CutPrefixFold(text[p:], u.word); ok {
			p += len(u.word)
			if n > 9e9/u.seconds { // a time.Duration holds little more
				return 0, start, false
			}
			return n * u.seconds, p, true
		}
	}
	return n, p, p == len(text)
}

// parseNumeric consumes a time of day or a date.
func (r *timeParser) parseNumeric() bool {
	rest := r.text[r.pos:]
	if c := byteAt(rest, 0); c < '0' || c > '9' {
		return false
	}
	if byteAt(rest, 1) == ':' || byteAt(rest, 2) == ':' {
		isFirst := !r.hasClock
		r.hasClock = true
		return isFirst && r.parseClock()
	}
	start, isSecond := r.pos, r.hasDate
	r.hasDate = true
	parseDate := r.parseShortDate
	if byteAt(rest, 4) == '-' && byteAt(rest, 7) == '-' {
		parseDate = r.parseISODate
	}
	ok := parseDate()
	if ok && isSecond {
		r.pos = start
	}
	return ok && !isSecond
}

// byteAt returns s[i], or 0 if i is past the end.
func byteAt(s string, i int) byte {
	if i < len(s) {
		return s[i]
	}
	return 0
}

// readDigits consumes up to max digits and reports whether there were at least min.
func (r *timeParser) readDigits(min, max int) (int, bool) {
	n, i := 0, 0
	for i < max && byteAt(r.text, r.pos) >= '0' && byteAt(r.text, r.pos) <= '9' {
		n = n*10 + int(r.text[r.pos]-'0')
		r.pos++
		i++
	}
	return n, i >= min
}

// skip consumes the next byte if it is in set.
func (r *timeParser) skip(set string) bool {
	if r.pos < len(r.text) && strings.IndexByte(set, r.text[r.pos]) >= 0 {
		r.pos++
		return true
	}
	return false
}

// readInRange consumes a number of minDigits to 2 digits that must lie between lo and hi. If it
// does not, the position moves back two bytes, so that errors report the same position as Slurm.
func (r *timeParser) readInRange(minDigits, lo, hi int) (int, bool) {
	n, ok := r.readDigits(minDigits, 2)
	if ok && (n < lo || n > hi) {
		r.pos -= 2
		ok = false
	}
	return n, ok
}

// parseClock consumes HH:MM[:SS] [AM|PM].
func (r *timeParser) parseClock() bool {
	h, ok := r.readInRange(1, 0, 23)
	if !ok || !r.skip(":") {
		return false
	}
	m, ok := r.readInRange(2, 0, 59)
	if !ok {
		return false
	}
	s := 0
	if r.skip(":") {
		s, ok = r.readInRange(2, 0, 59)
		if !ok {
			return false
		}
	}
	for r.skip(" \t") {
	}
	_, pm := CutPrefixFold(r.text[r.pos:], "pm")
	if _, am := CutPrefixFold(r.text[r.pos:], "am"); am || pm {
		if h > 12 {
			return false
		}
		r.pos += 2
		h %= 12
	}
	if pm {
		h += 12
	}
	r.hour = h
	r.minute = m
	r.second = s
	return true
}

// parseISODate consumes YYYY-MM-DD.
func (r *timeParser) parseISODate() bool {
	y, ok := r.readDigits(4, 4)
	if !ok || !r.skip("-") {
		return false
	}
	m, ok := r.readInRange(1, 1, 12)
	if !ok || !r.skip("-") {
		return false
	}
	r.dayPos = r.pos
	d, ok := r.readInRange(1, 1, 31)
	if !ok {
		return false
	}
	r.year = y
	r.month = m
	r.day = d
	return true
}

// parseShortDate consumes MMDD[YY], MM/DD[/YY] or MM.DD[.YY].
func (r *timeParser) parseShortDate() bool {
	m, ok := r.readInRange(1, 1, 12)
	if !ok {
		return false
	}
	isSeparated := r.skip("./")
	r.dayPos = r.pos
	d, ok := r.readInRange(1, 1, 31)
	if !ok {
		return false
	}
	r.skip("./")
	if c := byteAt(r.text, r.pos); c >= '0' && c <= '9' {
		y, ok := r.readDigits(2, 2)
		if !ok {
			return false
		}
		r.year = 2000 + y
	}
	r.isAmbiguous = isSeparated && d <= 12 && d != m
	r.month = m
	r.day = d
	return true
}

// resolve fills in the missing parts and returns the resulting time.
func (r *timeParser) resolve() (time.Time, error) {
	if r.hour < 0 && r.month < 0 {
		return time.Time{}, nil
	}
	if r.hour < 0 {
		r.hour = 0
		r.minute = 0
	}
	if r.month < 0 {
		day := r.now
		h, m, _ := r.now.Clock()
		alreadyPassed := r.hour < h || r.hour == h && r.minute <= m
		if r.dir == Future && alreadyPassed {
			day = day.Add(24 * time.Hour)
		}
		r.setDate(day)
	}
	if r.year < 0 {
		r.year = r.nearestYear()
	}
	if last := time.Date(r.year, time.Month(r.month)+1, 0, 0, 0, 0, 0, time.UTC); r.day > last.Day() {
		return time.Time{}, &TimeError{r.text, r.dayPos, fmt.Sprintf("%s has only %d days", last.Format("January 2006"), last.Day())}
	}
	return timezone.Date(r.year, time.Month(r.month), r.day, r.hour, r.minute, r.second, 0, r.now.Location()), nil
}

// nearestYear returns the year for a date that was given without one.
func (r *timeParser) nearestYear() int {
	year, month, day := r.now.Date()
	if r.dir == Past {
		if r.month > int(month) {
			return year - 1
		}
		return year
	}
	h, m, _ := r.now.Clock()
	current := [4]int{int(month), day, h, m}
	for i, want := range [4]int{r.month, r.day, r.hour, r.minute} {
		if want != current[i] {
			if want > current[i] {
				return year
			}
			return year + 1
		}
	}
	return year + 1
}
