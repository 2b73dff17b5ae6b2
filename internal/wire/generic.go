package wire

import "unsafe"

// ptr constrains P to be *T with a Code method.
type ptr[T any] interface {
	*T
	Message
}

// integer is any integer type.
type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// Uint codes an unsigned integer of any type. Decoding fails if the value overflows T.
func Uint[T ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uint](c *Coder, n int, v *T) {
	if c.canSkip(n, *v == 0) {
		return
	}
	u := uint64(*v)
	c.Uint64(n, &u)
	if c.decoding {
		*v = T(u)
		if uint64(*v) != u {
			c.Fail("field %d: %d is out of range", n, u)
		}
	}
}

// Int codes a signed integer of any type. Decoding fails if the value overflows T.
func Int[T ~int | ~int8 | ~int16 | ~int32 | ~int64](c *Coder, n int, v *T) {
	if c.canSkip(n, *v == 0) {
		return
	}
	i := int64(*v)
	c.Int64(n, &i)
	if c.decoding {
		*v = T(i)
		if int64(*v) != i {
			c.Fail("field %d: %d is out of range", n, i)
		}
	}
}

// Text codes a string of any type.
func Text[T ~string](c *Coder, n int, v *T) {
	if c.canSkip(n, *v == "") {
		return
	}
	s := string(*v)
	c.String(n, &s)
	if c.decoding {
		*v = T(s)
	}
}

// Struct codes a nested message held by value. An empty message is omitted.
func Struct[T any, P ptr[T]](c *Coder, n int, v *T) {
	if c.isPast(n) {
		return
	}
	if !c.decoding {
		c.writeMessage(n, P(v), false)
		return
	}
	if c.seek(n, typeBytes) {
		c.readMessage(P(v))
	}
}

// Pointer codes a nested message held by pointer. Nil is omitted and is distinct from an empty
// message.
func Pointer[T any, P ptr[T]](c *Coder, n int, v **T) {
	if c.isPast(n) {
		return
	}
	if !c.decoding {
		if *v != nil {
			c.writeMessage(n, P(*v), true)
		}
		return
	}
	if c.seek(n, typeBytes) && c.charge(unsafe.Sizeof(**v)) {
		*v = new(T)
		c.readMessage(P(*v))
	}
}

// Slice codes a repeated message.
func Slice[T any, P ptr[T]](c *Coder, n int, v *[]T) {
	if c.isPast(n) {
		return
	}
	if !c.decoding {
		c.elements += len(*v)
		for i := range *v {
			c.writeMessage(n, P(&(*v)[i]), true)
		}
		return
	}
	for c.seek(n, typeBytes) && c.charge(unsafe.Sizeof((*v)[0])) {
		c.elements++
		var none T
		*v = append(*v, none)
		c.readMessage(P(&(*v)[len(*v)-1])) // decode in place to avoid a second allocation
	}
}

// Pointers codes a repeated message held by pointers, which must not be nil.
func Pointers[T any, P ptr[T]](c *Coder, n int, v *[]*T) {
	if !c.decoding {
		c.elements += len(*v)
		for _, m := range *v {
			c.writeMessage(n, P(m), true)
		}
		return
	}
	for c.seek(n, typeBytes) && c.charge(unsafe.Sizeof(*(*v)[0])) {
		c.elements++
		t := new(T)
		c.readMessage(P(t))
		*v = append(*v, t)
	}
}

// Texts codes a repeated string, preserving empty elements.
func Texts[T ~string](c *Coder, n int, v *[]T) {
	if !c.decoding {
		c.elements += len(*v)
		for _, s := range *v {
			c.putTag(n, typeBytes)
			c.buf = appendVarint(c.buf, uint64(len(s)))
			c.buf = append(c.buf, s...)
		}
		return
	}
	for c.seek(n, typeBytes) && c.charge(unsafe.Sizeof((*v)[0])) {
		c.elements++
		*v = append(*v, T(c.text(c.take(c.varint()))))
	}
}

// Ints codes a packed list of integers. Signed and unsigned types are both zigzag-encoded, so a
// type can change signedness without a new field number.
func Ints[T integer](c *Coder, n int, v *[]T) {
	if !c.decoding {
		if len(*v) == 0 {
			return
		}
		c.writeMessage(n, packed[T]{v}, false)
		return
	}
	if c.seek(n, typeBytes) {
		b := c.take(c.varint())
		in := Coder{buf: b, decoding: true}
		for in.err == nil && in.pos < len(in.buf) && c.charge(unsafe.Sizeof((*v)[0])) {
			u := in.varint()
			i := int64(u>>1) ^ -int64(u&1)
			t := T(i)
			if int64(t) != i {
				in.Fail("field %d: %d is out of range", n, i)
			}
			*v = append(*v, t)
		}
		if in.err != nil && c.err == nil {
			c.err = in.err
		}
	}
}

// packed encodes the elements of Ints without tags.
type packed[T integer] struct{ v *[]T }

// Code implements Message for encoding only.
func (p packed[T]) Code(c *Coder) {
	for _, x := range *p.v {
		i := int64(x)
		c.buf = appendVarint(c.buf, uint64(i)<<1^uint64(i>>63))
	}
}
