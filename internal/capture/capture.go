// Package capture provides writers that keep a bounded part of a subprocess's output. They
// deliberately do not embed bytes.Buffer, because io.Copy would call its unbounded ReadFrom.
package capture

// Head is an io.Writer that keeps the first Max bytes.
type Head struct {
	Max       int
	Bytes     []byte
	Truncated bool // more than Max bytes were written
}

// Write implements io.Writer. It never fails.
func (h *Head) Write(b []byte) (int, error) {
	n := min(len(b), h.Max-len(h.Bytes))
	h.Bytes = append(h.Bytes, b[:n]...)
	h.Truncated = h.Truncated || n < len(b)
	return len(b), nil
}

// Tail is an io.Writer that keeps the last Max bytes.
type Tail struct {
	Max   int
	Bytes []byte
}

// Write implements io.Writer. It never fails.
func (t *Tail) Write(b []byte) (int, error) {
	t.Bytes = append(t.Bytes, b[max(0, len(b)-t.Max):]...)
	t.Bytes = t.Bytes[max(0, len(t.Bytes)-t.Max):]
	return len(b), nil
}
