package failure

import (
	"cmp"
	"slices"
	"strings"

	"muster/job"
)

// Bounds on the search for the errors that precede the last one.
const (
	maxEarlierErrors = 32
	// maxGap is the number of ordinary lines that may separate an error from the next one that it has caused.
	maxGap = 40
)

// origin is the error that has led to the last one of a process.
type origin struct {
	*match
	isGuessed bool     // only its position connects it with the last error
	outer     string   // the location of a wrapper that was printed before it
	after     []*match // the errors from it to the last one, the latest first
}

// findOrigin follows chained exceptions, and errors that only report another one, back to the first.
func (a *Analyzer) findOrigin(w window, last *match, status uint32) origin {
	o := origin{match: last}
	passed := []*match{last}
	for _, m := range a.errorsBefore(w, last, status) {
		later := passed[len(passed)-1]
		isChained := later.traceback.chaining != unchained && m.role == exception && m.label == later.label
		isAdjacent := m.following-later.following <= maxAfterError
		isOrigin, isGuessed := false, false
		switch {
		case isChained && later.traceback.chaining == fromContext && isProbe(m) && !isInternal(m, later) && !o.isEffect():
			o.isGuessed = true
			return o
		case isChained:
			isOrigin = !isInternal(m, later) || o.isEffect() && strings.Contains(m.message, ":")
			isGuessed = later.traceback.chaining == fromContext && !o.isEffect()
		case m.traceback.isOutermost && o.signature.signal != 0: // Python has crashed while shutting down
			isOrigin = true
			isGuessed = !m.traceback.isUncaught
		case m.isEffect(), strings.HasSuffix(m.message, o.message): // another process has printed it too
			o.outer = cmp.Or(o.outer, m.traceback.location)
		case o.isWrapper():
			isOrigin = true
			isGuessed = !m.traceback.isOutermost && !isAdjacent
		case o.isEffect():
			isOrigin = m.traceback.isOutermost || slices.Equal(m.signature.statuses, []uint32{128 + sigAbrt}) // either ends a process
			isGuessed = !m.traceback.isUncaught
		case m.role != exception:
		case m.traceback.isOfChild && isAdjacent,
			o.role != exception && status == 1 && m.following-later.following <= maxAfterTraceback:
			isOrigin = true
			isGuessed = m.signature.Name != o.signature.Name || m.traceback.isOfChild
		default:
			return o
		}
		if isOrigin {
			o = origin{match: m, isGuessed: o.isGuessed || isGuessed, after: slices.Clone(passed)}
		}
		if isOrigin || m.role == exception && (isChained || later.traceback.chaining == unchained) {
			passed = append(passed, m)
		}
	}
	return o
}

// isInternal reports whether a library has caught an exception of its own in order to raise a clearer one, as for the
// KeyError of an unknown model.
func isInternal(caught, raised *match) bool {
	isTerse := strings.Count(caught.message, " ") <= 1
	isRecognized := caught.signature.Name != PythonException
	return caught.traceback.location == "" && !isRecognized && (isTerse || raised.traceback.chaining == fromContext)
}

// isProbe reports whether an exception is of a type that programs catch in order to take another way.
func isProbe(m *match) bool {
	name, _, _ := strings.Cut(m.message, ":")
	return slices.Contains([]string{"ImportError", "ModuleNotFoundError", "FileNotFoundError", "KeyError", "AttributeError"}, name)
}

// errorsBefore returns the errors since the program last made progress, the latest first.
func (a *Analyzer) errorsBefore(w window, last *match, status uint32) (found []*match) {
	progress := repetitions{}
	following := last.following
	scanned := 0
	for i := last.at - 1; i >= 0 && len(found) < maxEarlierErrors && scanned < maxGap; i-- {
		l := &w.lines[i]
		if l.role != ordinary && l.role != exception || l.isNoise() {
			continue
		}
		if m := a.matchAt(w, i, following, status); m != nil {
			found = append(found, m)
			clear(progress)
			scanned = 0
			continue
		}
		if progress.add(l) {
			break
		}
		following++
		scanned++
	}
	return found
}

func (o *origin) finding() finding {
	return finding{focus: o.line, Finding: job.Finding{
		Signature: o.signature.Name, IsSecondary: o.signature.isSecondary, IsLikely: o.isGuessed || o.role != exception,
		IsDisconnect: grammar().disconnect.MatchString(o.body), IsWrapper: o.isWrapper(), IsException: o.role == exception,
		Line: o.message, Location: o.location(),
	}}
}

// location returns the innermost frame in the user's code. That of a child which ran only a library is in its parent.
func (o *origin) location() string {
	location := o.traceback.location
	for _, m := range slices.Backward(o.after) {
		location = cmp.Or(location, m.traceback.location)
	}
	return cmp.Or(location, o.outer)
}
