package wire

// elementOverhead is added to the size of a message for each string or message in a list, because
// an empty element takes two bytes when encoded but at least 16 in memory.
const elementOverhead = 16

// Sizer measures messages. It reuses its buffer and is not safe for concurrent use. The zero value
// is ready to use.
type Sizer struct{ coder Coder }

// Size returns the size of m as size limits count it: the length of its encoding plus 16 bytes for
// each string or message in a list. It is the same on every machine.
func (s *Sizer) Size(m Message) int {
	return len(s.coder.Append(s.coder.buf[:0], m)) + s.coder.Overhead()
}

// Size is like Sizer.Size for a single message.
func Size(m Message) int { return new(Sizer).Size(m) }

// Overhead returns the difference between the Size and the encoded length of the message that was
// last passed to Append or Next.
func (c *Coder) Overhead() int { return c.elements * elementOverhead }

// Cut splits the encoded message b between two of its top-level fields. head is as long as
// possible without exceeding limit bytes, but holds at least one field. Decoding head and then
// tail into one value is equivalent to decoding b. If b is malformed, tail is empty.
func Cut(b []byte, limit int) (head, tail []byte) {
	c := Coder{buf: b, decoding: true}
	for end := 0; c.hasField(); end = c.pos {
		c.skipUnknown()
		if c.err == nil && c.pos > limit && end > 0 {
			return b[:end], b[end:]
		}
	}
	return b, nil
}
