package wire

// OptUint codes an optional unsigned integer, distinguishing nil from zero by storing the value
// plus one.
func OptUint[T ~uint8 | ~uint16 | ~uint32](c *Coder, n int, v **T) {
	var u uint64
	if *v != nil {
		u = uint64(**v) + 1
	}
	c.Uint64(n, &u)
	if !c.decoding || u == 0 {
		return
	}
	t := T(u - 1)
	if uint64(t) != u-1 {
		c.Fail("field %d: %d is out of range", n, u-1)
	}
	*v = &t
}

// OptString codes an optional string, distinguishing nil from empty.
func OptString(c *Coder, n int, v **string) {
	if !c.decoding {
		if *v != nil {
			c.putTag(n, typeBytes)
			c.buf = appendVarint(c.buf, uint64(len(**v)))
			c.buf = append(c.buf, **v...)
		}
		return
	}
	if c.seek(n, typeBytes) {
		s := c.text(c.take(c.varint()))
		*v = &s
	}
}
