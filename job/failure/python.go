package failure

import (
	"slices"
	"strings"
)

const tracebackHeader = "Traceback (most recent call last)"

// chaining is how Python has linked a traceback to the one before it.
type chaining uint8

const (
	unchained   chaining = iota
	fromCause            // raise ... from
	fromContext          // raised while the other was being handled
)

// traceback is what the frames of a Python traceback say about its exception.
type traceback struct {
	chaining chaining
	frames   int
	location string   // of the innermost frame in the user's code, as "file:line"
	source   []string // the lines of that frame
	// isOutermost is set if the exception has risen to the top of a process. A traceback begins in the function that
	// has caught its exception, so one without this was handled.
	isOutermost  bool
	isUncaught   bool   // certainly so: it has left python -m, or torch.distributed has labeled it in its sys.excepthook
	introduction string // the ordinary line just before it, which may be that of logging.exception
	isHarmless   bool   // it belongs to a thread or a destructor, so the program continues
}

// isLogged reports whether the program seems to have caught and logged the exception.
func (t *traceback) isLogged() bool {
	return !t.isUncaught && strings.Contains(t.introduction, "ERROR")
}

func (t *traceback) addFrame(file, number, function string) (isUsers bool) {
	if t.frames == 0 {
		t.isOutermost = t.isOutermost || slices.Contains([]string{"<module>", "", "_bootstrap"}, function) // the last is multiprocessing's
		t.isUncaught = function == "_run_module_as_main"
	}
	t.frames++
	if grammar().library.MatchString(file) {
		return false
	}
	t.location = file + ":" + number
	return true
}

// tracebackParser follows the tracebacks of the lines that have one label.
type tracebackParser struct {
	open     int // more than one if processes without labels have interleaved their lines
	current  *traceback
	upcoming traceback
	previous role
	margin   string // the indentation of the header, as where pip quotes a child's output
	wrapped  string // the beginning of a path that rich continues on the next line
	// isHeadless is set if frames have come without a header, as for a syntax error or a task of Ray. They may also be a
	// mere stack.
	isHeadless bool
}

// next returns the role of a line, or ordinary if it is not part of a traceback.
func (p *tracebackParser) next(l *line) role {
	if p.open > 0 {
		l.body = strings.TrimPrefix(l.body, p.margin)
	}
	p.previous = p.classify(l)
	if p.previous == ordinary && p.open == 0 {
		p.upcoming.introduction = l.body
	}
	return p.previous
}

func (p *tracebackParser) classify(l *line) role {
	g := grammar()
	switch {
	case strings.HasPrefix(l.body, "Exception ignored "), strings.HasPrefix(l.body, "Exception in thread Thread-"):
		p.upcoming.isHarmless = true
		return harmless
	case strings.HasPrefix(l.body, "The above exception was the direct cause"):
		return p.chain(fromCause)
	case strings.HasPrefix(l.body, "During handling of the above exception"):
		return p.chain(fromContext)
	case strings.HasPrefix(l.body, "Error executing job with overrides"): // Hydra removes the outer frames
		p.upcoming.isOutermost = true
		return frame
	case strings.Contains(l.body, tracebackHeader):
		p.begin(false)
		if before, _, _ := strings.Cut(l.body, tracebackHeader); strings.TrimSpace(before) == "" {
			p.margin = before
		}
		return frame
	case l.isIndented():
		return p.classifyIndented(l)
	case p.open > 0 && g.exception.MatchString(l.body) && (!p.isHeadless || g.errorType.MatchString(l.body)):
		return p.end(l)
	case p.isHeadless:
		p.open = 0
	}
	return ordinary
}

func (p *tracebackParser) classifyIndented(l *line) role {
	if rest, isInBox := strings.CutPrefix(l.body, "│ "); isInBox {
		if strings.HasPrefix(rest, "in ") {
			rest = " " + rest
		}
		l.body = "│ " + p.wrapped + rest
		p.wrapped = ""
		if path := strings.Trim(l.body, "│ "); strings.HasPrefix(path, "/") && !strings.Contains(path, " ") && len(path) < maxLineBytes {
			p.wrapped = path
			return frame
		}
	}
	if m := grammar().frame.FindStringSubmatch(l.body); m != nil {
		if p.open == 0 {
			p.begin(true)
		}
		if p.current.addFrame(m[1]+m[4], m[2]+m[5], m[3]+m[6]) {
			p.current.source = []string{l.text}
			return userFrame
		}
		return frame
	}
	switch {
	case p.open > 0 && grammar().groupMember.MatchString(l.body):
		l.body = strings.TrimLeft(l.body, " |")
		return p.end(l)
	case p.open > 0 && p.previous == userFrame && strings.HasPrefix(l.body, "    "):
		p.current.source = append(p.current.source, l.text)
		return frame
	case p.open > 0, strings.Contains(l.body, "+-----"): // the end of a group
		return frame
	case p.previous == exception, p.previous == detail:
		return detail
	}
	return ordinary
}

func (p *tracebackParser) chain(c chaining) role {
	p.upcoming.chaining = c
	p.upcoming.isHarmless = p.current != nil && p.current.isHarmless
	return frame
}

func (p *tracebackParser) begin(isHeadless bool) {
	if p.isHeadless {
		p.open = 0
	}
	p.open++
	p.isHeadless, p.margin = isHeadless, ""
	p.current = new(p.upcoming)
	p.upcoming = traceback{}
}

func (p *tracebackParser) end(l *line) role {
	p.open--
	if p.current.isHarmless {
		return harmless
	}
	l.traceback = *p.current
	l.traceback.isUncaught = l.traceback.isUncaught || strings.Contains(l.label, "[rank")
	l.traceback.isOutermost = l.traceback.isOutermost || l.traceback.isUncaught
	return exception
}
