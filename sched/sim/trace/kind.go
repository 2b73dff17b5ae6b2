package trace

import (
	"bytes"

	"muster/internal/textfile"
)

// DetectFormat returns the format of a trace, judging by its header or its first non-empty line: "swf", "sacct",
// "openb" or "scenario".
func DetectFormat(data []byte) string {
	var first []byte
	for line := range bytes.Lines(data) {
		if first = bytes.TrimFunc(line, textfile.IsBlank); len(first) > 0 {
			break
		}
	}
	var v [swfColumns]int64
	_, notSWF := swfRow(plainLine(first), &v)
	h := findHeader(data, "JobID")
	isSacct := h != nil && (h.has("Submit") || h.line == 1 && first[0] != '#') // a comment may mention the word
	switch {
	case findHeader(data, "cpu_milli") != nil:
		return "openb"
	case notSWF == nil, bytes.HasPrefix(first, []byte(";")) && !isSacct:
		return "swf"
	case isSacct, bytes.HasPrefix(first, []byte("JobID ")), bytes.Contains(first, []byte("|")) && !bytes.ContainsAny(first, "# "):
		return "sacct" // ParseSacct reports a missing header
	}
	return "scenario"
}
