package opt

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"muster/internal/textfile"
)

// word is an argument in a directive.
type word struct {
	text          string
	line          int
	isQuoted      bool // a part of it is
	endsAtComment bool // in the middle of what looks like one word
	lostBackslash bool // before a character that needs none, as in a Windows path
}

func textsOf(words []word) []string {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = w.text
	}
	return texts
}

// splitDirective returns the arguments of a directive. location prefixes error messages.
func splitDirective(text, location string) ([]string, error) {
	words, err := scanWords(text, location)
	return textsOf(joinWords(words)), err
}

// scanWords splits a directive at spaces of any kind. Quotes group, a backslash escapes the next
// character, and # starts a comment. Variables are not expanded.
func scanWords(text, location string) ([]word, error) {
	var words []word
	for {
		whole := text
		text = strings.TrimLeftFunc(text, textfile.IsBlank)
		if text == "" || text[0] == '#' {
			return words, nil
		}
		if text[0] == ':' {
			return nil, fatalf("%s: Unexpected `:` in [%s]", location, whole)
		}
		w, rest, quote := scanWord(text)
		if quote != 0 {
			return nil, fatalf("%s: Unmatched `%c` in [%s]", location, quote, whole)
		}
		words = append(words, w)
		text = rest
	}
}

// scanWord scans one argument from text. quote is the unmatched quote character, or 0.
func scanWord(text string) (w word, rest string, quote rune) {
	var b strings.Builder
	var previous rune
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		next, nextSize := utf8.DecodeRuneInString(text[size:])
		ascii := textfile.ASCII(r)
		isApostrophe := r == '’' && unicode.IsLetter(previous) && (quote == 0 || unicode.IsLetter(next))
		switch {
		case r == '\\':
			b.WriteString(text[size : size+nextSize])
			size += nextSize
			w.lostBackslash = w.lostBackslash || unicode.In(next, unicode.L, unicode.N)
		case quote == 0 && (ascii == '"' || ascii == '\'') && !isApostrophe:
			quote, w.isQuoted = r, true
		case closes(quote, r, text[size:]) && !isApostrophe:
			quote = 0
		case quote == 0 && r == '#':
			w.text, w.endsAtComment = b.String(), nextSize > 0 && !textfile.IsBlank(next)
			return w, "", 0
		case quote == 0 && unicode.IsSpace(r):
			w.text = b.String()
			return w, text, 0
		case !textfile.IsInvisible(r):
			b.WriteString(text[:size])
		}
		previous, text = r, text[size:]
	}
	w.text = b.String()
	return w, "", quote
}

// closes reports whether r ends what the character quote has begun. Between plain quotes, typographic ones are text.
func closes(quote, r rune, rest string) bool {
	if quote == 0 || textfile.ASCII(r) != textfile.ASCII(quote) {
		return false
	}
	return r == quote || quote >= utf8.RuneSelf || !strings.ContainsRune(rest, quote)
}

// joinWords undoes the spaces that people put around an option's = and after the commas of its list. A directive
// has no arguments other than options, so the words can have no other meaning.
func joinWords(words []word) []word {
	isOption := func(w word) bool { return strings.HasPrefix(textfile.Plain(w.text), "-") }
	var joined []word
	for len(words) > 0 {
		first, last := words[0], words[0]
		parts := []string{first.text}
		hasEquals := strings.Contains(first.text, "=")
		lacksValue := isOption(first) && !first.isQuoted && strings.IndexByte(first.text, '=') == len(first.text)-1
		for words = words[1:]; len(words) > 0 && !isOption(words[0]); words = words[1:] {
			next := words[0]
			startsValue := isOption(first) && !hasEquals && len(parts) == 1 && !next.isQuoted && strings.HasPrefix(next.text, "=")
			if !startsValue && !lacksValue && (last.isQuoted || !strings.HasSuffix(last.text, ",")) {
				break
			}
			lacksValue = startsValue && next.text == "="
			parts, last = append(parts, next.text), next
		}
		joined = append(joined, word{text: strings.Join(parts, ""), isQuoted: first.isQuoted, endsAtComment: last.endsAtComment, lostBackslash: last.lostBackslash})
	}
	return joined
}
