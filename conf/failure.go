package conf

import (
	"regexp"
	"slices"

	"muster/internal/english"
	"muster/job/failure"
)

// Bounds on the signatures of a site, which are compiled for each failed job.
const (
	maxFailureSignatures = 100
	maxSignatureName     = 64
	maxSignatureText     = 1024
)

func (b *builder) checkFailureSignatures() {
	for i, s := range b.schema.Cluster.FailureSignatures {
		path := tablePath("failure_signature", i)
		if !b.checkName(path, "failure_signature", s.Name) || !b.define(path, "failure_signature", s.Name) {
			continue
		}
		pattern, err := regexp.Compile(s.Pattern)
		switch {
		case i == maxFailureSignatures:
			b.fail(path, "failure_signature %s: at most %d signatures are allowed", s.Name, maxFailureSignatures)
		case !hasOnly(s.Name, "abcdefghijklmnopqrstuvwxyz0123456789_") || len(s.Name) > maxSignatureName:
			b.fail(path, "failure_signature %s: the name must have at most %d lowercase letters, digits and _", s.Name, maxSignatureName)
		case slices.Contains(failure.Builtin(), s.Name):
			b.fail(path, "failure_signature %s: the name is that of a built-in signature; choose another", s.Name)
		case err != nil:
			b.fail(path, "failure_signature %s: pattern: %v", s.Name, err)
		case pattern.MatchString("") || len(s.Pattern) > maxSignatureText:
			b.fail(path, "failure_signature %s: the pattern must not match an empty line, and must have at most %d bytes", s.Name, maxSignatureText)
		case s.Advice == "" || s.Advice != english.Printable(s.Advice) || len(s.Advice) > maxSignatureText:
			b.fail(path, "failure_signature %s: advice must be one line of at most %d bytes", s.Name, maxSignatureText)
		}
	}
}
