// Package redact removes what may be secret from the logs and texts of a support bundle.
package redact

import (
	"regexp"
	"strings"
	"sync"
)

// Removed stands for what was left out.
const Removed = "[removed]"

// credential matches the user and password in a URL, its query, and an assignment to a name that suggests a secret.
var credential = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)(://)[^/\s]+@|(\?)[\w.-]+=[^\s"]*|(\w*(?:token|secret|password|key)\w*=)(?:"[^"]*"|\S+)`)
})

// Credentials returns text without what looks like a credential.
func Credentials(text string) string { return credential().ReplaceAllString(text, "$1$2$3"+Removed) }

// LogLine returns a line of a daemon's log as a bundle may hold it. It returns false for debug lines, for the lines about
// jobs, and for what the job submit script prints, because all of these can quote what users have written.
func LogLine(line string) (string, bool) {
	if strings.Contains(line, " job=") || strings.Contains(line, "level=DEBUG") || strings.Contains(line, `msg="lua: `) {
		return "", false
	}
	// The error of an alert's receiver names the webhook's host, and that of the job submit script can quote a job.
	if strings.Contains(line, " receiver=") || strings.Contains(line, " function=") {
		if before, _, found := strings.Cut(line, " err="); found {
			line = before + " err=" + Removed
		}
	}
	return Credentials(line), true
}
