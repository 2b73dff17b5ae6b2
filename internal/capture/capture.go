// Package capture keeps a bounded part of what a program writes. Its types embed no bytes.Buffer:
// io.Copy would use that one's ReadFrom, which has no bound.
package capture

// Head keeps the first Max bytes.
type Head struct {
	Max   int
	Bytes []byte
	Cut   bool // more was written
}

// Write never fails.
func (h *Head) Write(b []byte) (int, error) {
	n := min(len(b), h.Max-len(h.Bytes))
	h.Bytes = append(h.Bytes, b[:n]...)
	h.Cut = h.Cut || n < len(b)
	return len(b), nil
}

// Tail keeps the last Max bytes.
type Tail struct {
	Max   int
	Bytes []byte
}

// Write never fails.
func (t *Tail) Write(b []byte) (int, error) {
	t.Bytes = append(t.Bytes, b[max(0, len(b)-t.Max):]...)
	t.Bytes = t.Bytes[max(0, len(t.Bytes)-t.Max):]
	return len(b), nil
}
