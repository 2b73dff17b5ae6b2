package failure

import (
	"cmp"
	"strings"

	"muster/job"
)

// maxGap is the number of ordinary lines that may separate an exception from the next one that it has caused.
const maxGap = 40

// pythonError is an exception with the lines that continue its message.
type pythonError struct {
	*line
	message   string
	signature Signature
}

func (a *Analyzer) exceptionAt(entries []entry, at int) *pythonError {
	const maxDetails = 4
	r := &pythonError{line: entries[at].line, message: entries[at].body + entries[at].rest, signature: Lookup(PythonException, nil)}
	for _, e := range entries[at+1 : min(at+1+maxDetails, len(entries))] {
		if e.role != detail || e.label != r.label {
			break
		}
		r.message += " " + strings.TrimSpace(e.body) + e.rest
	}
	if s := a.match(r.message, 1); s != nil {
		r.signature = *s
	}
	return r
}

// isWrapper reports whether the exception says that a child process has failed.
func (r *pythonError) isWrapper() bool {
	return !r.signature.isSecondary && grammar().wrapper.MatchString(r.body)
}

// isEffect reports whether the exception is usually the result of another error.
func (r *pythonError) isEffect() bool {
	return r.signature.isSecondary || r.isWrapper() || grammar().disconnect.MatchString(r.body)
}

// findOrigin follows chained exceptions, and those that only report another one, from the last back to the first.
func (a *Analyzer) findOrigin(entries []entry, last int) finding {
	origin := a.exceptionAt(entries, last)
	later, location, isGuessed := origin.traceback, origin.traceback.location, false
search:
	for i := lastException(entries[:last]); i >= 0; last, i = i, lastException(entries[:i]) {
		r := a.exceptionAt(entries, i)
		gap, hasProgress := distance(entries[:last], i)
		isChained := later.chaining != unchained && r.label == entries[last].label
		isOrigin, isDoubtful := false, false
		switch {
		case !isChained && (hasProgress || gap > maxGap):
			break search
		case isChained && later.chaining == fromContext && grammar().probe.MatchString(r.message) && !isInternal(r, &later) && !origin.isEffect():
			isGuessed = true
			break search
		case isChained:
			isOrigin = !isInternal(r, &later) || origin.isEffect() && strings.Contains(r.message, ":")
			isDoubtful = later.chaining == fromContext && !origin.isEffect()
		case r.isEffect(), strings.HasSuffix(r.message, origin.message): // another process has printed it too
			location = cmp.Or(location, r.traceback.location)
		case origin.isWrapper():
			isOrigin, isDoubtful = true, !r.traceback.isOutermost && gap > maxAfterError
		case origin.isEffect():
			isOrigin, isDoubtful = r.traceback.isOutermost, !r.traceback.isUncaught
		default:
			break search
		}
		if isOrigin { // the innermost frame of a child that ran only a library is in its parent
			origin, location, isGuessed = r, cmp.Or(r.traceback.location, location), isGuessed || isDoubtful
		}
		later = r.traceback
	}
	signature := origin.signature.Name
	if signature == MissingImport {
		signature = cmp.Or(a.findSetupError(entries[:last]), signature)
	}
	return finding{focus: origin.line, Finding: job.Finding{
		Signature: signature, IsSecondary: origin.signature.isSecondary, IsLikely: isGuessed, IsException: true,
		IsDisconnect: grammar().disconnect.MatchString(origin.body), IsWrapper: origin.isWrapper(), Line: origin.message, Location: location,
	}}
}

// findSetupError returns the signature of a conda activate or module load that has just failed, or "". A script goes on
// after these, with the wrong Python.
func (a *Analyzer) findSetupError(entries []entry) string {
	for _, e := range entries[max(0, len(entries)-tailLines):] {
		if s := a.match(e.body+e.rest, 1); s != nil && (s.Name == condaEnvironment || s.Name == missingModule) {
			return s.Name
		}
	}
	return ""
}

func lastException(entries []entry) int {
	return lastOf(entries, func(e entry) bool { return e.role == exception })
}

// isInternal reports whether a library has caught an exception of its own in order to raise a clearer one, as for the
// KeyError of an unknown model.
func isInternal(caught *pythonError, next *traceback) bool {
	isTerse := strings.Count(caught.message, " ") <= 1
	isRecognized := caught.signature.Name != PythonException
	return caught.traceback.location == "" && !isRecognized && (isTerse || next.chaining == fromContext)
}
