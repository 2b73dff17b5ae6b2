package submit

import (
	"strings"
	"testing"
)

func TestParseExportFile_NeverMisreadsLines(t *testing.T) {
	for file, want := range map[string]string{
		"A=1\x00B=two\nlines\x00": "A=1\x00B=two\nlines",
		"A=1\x00\n":               "A=1",
		"A=1\r\n":                 "A=1",
		"A=1\nB=2\n":              "must end in NUL bytes",
		"export A=1":              `"export A" is not NAME=VALUE`,
		"A = 1\x00":               `"A " is not NAME=VALUE`,
	} {
		if env, err := parseExportFile([]byte(file)); string(env) != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q, %v", file, env, err)
		}
	}
}
