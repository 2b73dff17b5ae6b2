package steps

import (
	"fmt"

	"muster/api"
)

const (
	// maxHostLen is the maximum length of a host name (RFC 1035, 2.3.4).
	maxHostLen = 255
	// maxStepTextLen is the maximum length of a step's name, distribution and file names, and the
	// length to which its recorded command line is shortened.
	maxStepTextLen = 4096
)

// checkTexts rejects a step request with an overlong text. The command line is exempt, because
// programs may have long arguments and it is recorded only for display.
func checkTexts(req *api.StepRequest) error {
	for _, t := range []struct {
		name, text string
		limit      int
	}{
		{"name", req.Name, maxStepTextLen},
		{"distribution", req.Dist, maxStepTextLen},
		{"GRES list", req.GRES.NodeText, maxStepTextLen},
		{"per-task resource list", req.GRES.TaskText, maxStepTextLen},
		{"GPU binding", req.GRES.Bind, maxStepTextLen},
		{"input file", req.Stdin, maxStepTextLen},
		{"output file", req.Stdout, maxStepTextLen},
		{"error file", req.Stderr, maxStepTextLen},
		{"working directory", req.Files.Dir, maxStepTextLen},
		{"job name", req.Files.JobName, maxStepTextLen},
		{"container image", req.Container, maxStepTextLen},
		{"host name", req.Host, maxHostLen},
	} {
		if len(t.text) > t.limit {
			return api.Invalid(fmt.Sprintf("the step's %s is %d bytes long, which exceeds the limit of %d", t.name, len(t.text), t.limit))
		}
	}
	return nil
}

// shortenCommandLine returns line, or its beginning followed by "..." if it is too long to record.
func shortenCommandLine(line string) string {
	const ellipsis = "..."
	if len(line) <= maxStepTextLen {
		return line
	}
	return line[:maxStepTextLen-len(ellipsis)] + ellipsis
}
