package format

// recordWriter builds one record of scontrol show output, which consists of lines of Key=value
// pairs.
type recordWriter struct {
	dst       []byte
	separator string // separator that starts a new line
}

// newRecordWriter starts a record at the end of dst. With oneLine, the whole record is on one
// line.
func newRecordWriter(dst []byte, oneLine bool) *recordWriter {
	if oneLine {
		return &recordWriter{dst, " "}
	}
	return &recordWriter{dst, "\n   "}
}

// newLine writes a pair at the start of a new line.
func (w *recordWriter) newLine(key, value string) *recordWriter {
	w.dst = append(w.dst, w.separator...)
	return w.pair(key, value)
}

// pair writes a pair without a preceding separator.
func (w *recordWriter) pair(key, value string) *recordWriter {
	w.dst = append(append(w.dst, key...), '=')
	start := len(w.dst)
	w.dst = append(w.dst, value...)
	replaceNewlines(w.dst[start:])
	return w
}

// add writes a pair on the current line.
func (w *recordWriter) add(key, value string) *recordWriter {
	w.dst = append(w.dst, ' ')
	return w.pair(key, value)
}

// end terminates the record and returns the buffer. A multi-line record is followed by an empty
// line.
func (w *recordWriter) end() []byte {
	if w.separator == " " {
		return append(w.dst, '\n')
	}
	return append(w.dst, "\n\n"...)
}
