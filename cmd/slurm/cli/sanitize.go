package cli

import (
	"io"
	"os"

	"muster/internal/stdio"
)

// SanitizeIfTerminal returns a SanitizingWriter for f if f is a terminal, and f itself otherwise.
// Job names, comments and command lines come from other users, and an escape sequence in them
// could alter what the reader sees or, on some terminals, inject input.
func SanitizeIfTerminal(f *os.File) io.Writer {
	if !stdio.IsTerminal(f) {
		return f
	}
	return &SanitizingWriter{To: f}
}

// SanitizingWriter replaces control characters other than newline and tab with question marks.
type SanitizingWriter struct {
	To      io.Writer
	afterC2 bool // the previous byte was 0xc2, which may start a C1 control character
}

// Write implements io.Writer.
func (w *SanitizingWriter) Write(b []byte) (int, error) {
	out := make([]byte, len(b))
	for i, c := range b {
		switch {
		case c < ' ' && c != '\n' && c != '\t', c == 0x7f:
			c = '?'
		case w.afterC2 && c >= 0x80 && c < 0xa0: // U+0080 to U+009F
			c = 0xbf // 0xc2 0xbf is an inverted question mark
		}
		w.afterC2 = b[i] == 0xc2
		out[i] = c
	}
	return w.To.Write(out)
}
