package slurm

import (
	"strconv"
	"strings"
)

// logLevels lists the SlurmctldDebug levels by number (slurm.conf(5)), each with its log/slog
// level. The slog levels are literals because the commands do not link that package. Levels that
// log no more than their neighbor still get a distinct value, so that their name is preserved.
var logLevels = [...]struct {
	word  string
	level int32
}{
	{"quiet", 100}, {"fatal", 12}, {"error", 8}, {"info", 0}, {"verbose", -1},
	{"debug", -4}, {"debug2", -5}, {"debug3", -6}, {"debug4", -7}, {"debug5", -8},
}

// ParseLogLevel returns the log/slog level for a Slurm log level, given by name or as a number
// from 0 to 9.
func ParseLogLevel(s string) (int32, bool) {
	if n, err := strconv.ParseUint(s, 10, 8); err == nil && int(n) < len(logLevels) {
		return logLevels[n].level, true
	}
	for _, w := range logLevels {
		if strings.EqualFold(s, w.word) {
			return w.level, true
		}
	}
	return 0, false
}

// LogLevelName returns the name of the least verbose Slurm log level that includes slog level l.
func LogLevelName(l int32) string {
	for _, w := range logLevels {
		if w.level <= l {
			return w.word
		}
	}
	return logLevels[len(logLevels)-1].word
}
