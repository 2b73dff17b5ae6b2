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
	if r.signature.Name == ncclError { // PyTorch adds NCCL's own message some lines later
		for _, e := range entries[at+1 : min(at+1+maxDetails, len(entries))] {
			if s := a.match(e.body+e.rest, 1); s != nil && s.Name == nvlinkFabric {
				r.signature = *s
			}
		}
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

// relation says what an exception has to do with the later ones in a job's output.
type relation uint8

const (
	unrelated     relation = iota // it belongs to an earlier problem, so the search ends
	probe                         // the program probably expected it and tried something else, so the search ends in doubt
	passedOver                    // it is part of the chain, but says less than the origin found so far
	echo                          // it reports the same failure, or an effect of it, and may know where that happened
	cause                         // it is the new origin
	possibleCause                 // it is the new origin, but might be a coincidence
)

// precedingException is an exception, and how it precedes the next one in the output.
type precedingException struct {
	*pythonError
	next        *traceback
	isChained   bool // Python has printed it as the cause or the context of the next one
	gap         int  // the ordinary lines between the two
	hasProgress bool // those show that the program went on
}

// relationTo classifies the exception, given the origin that the later ones suggest.
func (e precedingException) relationTo(origin *pythonError) relation {
	switch {
	case e.isChained:
		return e.chainedRelationTo(origin)
	case e.hasProgress || e.gap > maxGap:
		return unrelated
	case e.isEffect(), strings.HasSuffix(e.message, origin.message): // another process has printed it too
		return echo
	case origin.isWrapper(): // the child whose failure the origin reports has printed it
		return causeUnless(!e.traceback.isOutermost && e.gap > maxAfterError)
	case !origin.isEffect():
		return unrelated
	case e.traceback.isOutermost:
		return causeUnless(!e.traceback.isUncaught)
	}
	return passedOver
}

func (e precedingException) chainedRelationTo(origin *pythonError) relation {
	// "During handling of the above exception" does not say that one exception has caused the other.
	mayBeCoincidence := e.next.chaining == fromContext && !origin.isEffect()
	explainsEffect := origin.isEffect() && strings.Contains(e.message, ":")
	switch {
	case isInternal(e.pythonError, e.next) && !explainsEffect:
		return passedOver
	case mayBeCoincidence && grammar().probe.MatchString(e.message):
		return probe
	}
	return causeUnless(mayBeCoincidence)
}

func causeUnless(isDoubtful bool) relation {
	if isDoubtful {
		return possibleCause
	}
	return cause
}

// findOrigin follows chained exceptions, and those that only report another one, from the last back to the first.
//
// Example: rank 0 raises OutOfMemoryError, rank 1 then loses its connection, and the launcher ends with ChildFailedError.
// The search starts with the last, which only reports a failed child. It passes the lost connection as an echo, and takes
// the OutOfMemoryError for the origin. An exception above that, with training steps in between, is unrelated.
func (a *Analyzer) findOrigin(entries []entry, last int) finding {
	origin := a.exceptionAt(entries, last)
	later, location, isGuessed := origin.traceback, origin.traceback.location, false
	for i := lastException(entries[:last]); i >= 0; last, i = i, lastException(entries[:i]) {
		e := precedingException{pythonError: a.exceptionAt(entries, i), next: &later}
		e.isChained = later.chaining != unchained && e.label == entries[last].label
		e.gap, e.hasProgress = distance(entries[:last], i)
		found := e.relationTo(origin)
		isGuessed = isGuessed || found == probe || found == possibleCause
		if found == unrelated || found == probe {
			break
		}
		switch found {
		case echo:
			location = cmp.Or(location, e.traceback.location)
		case cause, possibleCause: // the innermost frame of a child that ran only a library is in its parent
			origin, location = e.pythonError, cmp.Or(e.traceback.location, location)
		}
		later = e.traceback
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
