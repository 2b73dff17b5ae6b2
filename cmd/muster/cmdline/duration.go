package cmdline

import (
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
)

// CheckDurations returns an error if a command line from HoistFlags gives a flag a malformed duration. The parser would
// only call that a parse error.
func CheckDurations(commands []*cli.Command, args []string) error {
	command, rest := findLeafCommand(commands, args[1:])
	if command == nil || command.SkipFlagParsing {
		return nil
	}
	for len(rest) > 0 && rest[0] != "--" {
		name, value, hasValue := strings.Cut(strings.TrimLeft(rest[0], "-"), "=")
		rest = rest[1:]
		flag := ValueFlag(command, name)
		if flag != nil && !hasValue && len(rest) > 0 {
			value, hasValue, rest = rest[0], true, rest[1:]
		}
		if _, isDuration := flag.(*cli.DurationFlag); !isDuration || !hasValue {
			continue
		}
		if _, err := time.ParseDuration(value); err != nil {
			return fmt.Errorf("invalid --%s %q; give a duration with a unit of s, m or h, such as 90s, 5m or 1h30m", name, value)
		}
	}
	return nil
}
