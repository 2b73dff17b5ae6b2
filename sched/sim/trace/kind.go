package trace

import (
	"bytes"
	"slices"
	"strings"
)

// DetectFormat returns the format of a trace, judging by its first non-empty line: "swf", "sacct",
// "openb" or "scenario".
func DetectFormat(data []byte) string {
	for raw := range bytes.Lines(data) {
		line := bytes.TrimSpace(raw)
		if len(line) == 0 {
			continue
		}
		var v [swfColumns]int64
		switch {
		case line[0] == ';', swfRow(line, &v) == nil:
			return "swf"
		case slices.Contains(strings.Split(string(line), "|"), "JobID"):
			return "sacct"
		case bytes.HasPrefix(line, []byte("name,cpu_milli,")):
			return "openb"
		}
		return "scenario"
	}
	return "scenario"
}
