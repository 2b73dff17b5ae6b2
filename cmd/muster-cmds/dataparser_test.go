package main

import (
	"strings"
	"testing"
)

// An unknown data_parser version, or a flag that would change the output, must be rejected rather
// than silently ignored.
func TestDataParserOption(t *testing.T) {
	for value, want := range map[string]string{
		"list": "", "v0.0.41": "Unknown data_parser plugin", "v0.0.450": "Unknown data_parser plugin",
		"v0.0.45+complex": `The data_parser flag "complex"`, "latest+fast": "Unable to contact", "data_parser/v0.0.45": "Unable to contact",
	} {
		for _, words := range [][]string{{"squeue"}, {"sacctmgr", "show", "user"}} {
			code, _, stderr := runOffline(t, "/", "", append(words, "--json="+value)...)
			if !strings.Contains(stderr, want) || (code == 0) != (want == "") {
				t.Errorf("%s --json=%s: exit %d, %q", words[0], value, code, stderr)
			}
		}
	}
}
