package wire

import (
	"errors"
	"fmt"
	"math/bits"
	"strings"

	"muster/internal/version"
)

// Wire types of the protobuf encoding that this package reads and writes.
const (
	typeVarint = 0
	typeI64    = 1
	typeBytes  = 2
	typeI32    = 5
)

// ErrCorrupt is wrapped by every decoding error.
var ErrCorrupt = errors.New("wire: malformed message")

// Message is implemented by pointers to types that can be encoded.
type Message interface {
	// Code visits every field once, in ascending order of field numbers. The same method encodes
	// and decodes.
	Code(c *Coder)
}

// Coder encodes or decodes one message. The zero value encodes.
type Coder struct {
	buf      []byte
	pos      int // decoding: next byte to read
	decoding bool
	tag      uint64 // decoding: the tag read ahead, 0 if none, endTag after the last field
	err      error
	// When decoding, budget limits the bytes allocated for list elements (0 means no limit), and
	// spent counts them.
	budget, spent uintptr
	elements      int             // strings and messages in the lists coded so far; see Size
	isStrict      bool            // decoding: an unknown field is an error
	limit         version.Cluster // encoding: newer fields are omitted, unless it is 0
	need          Need            // encoding: of the fields so far
	// Intern, if set, converts decoded bytes to strings. A restore of a million jobs uses it to
	// share repeated names.
	Intern func([]byte) string
}

// endTag marks the end of a message. It is larger than any valid tag.
const (
	endTag = ^uint64(0)
	maxTag = 1<<32 - 1
)

// Encode appends the encoding of m to dst and returns the extended slice.
func Encode(dst []byte, m Message) []byte {
	c := Coder{buf: dst}
	m.Code(&c)
	return c.buf
}

// Append is like Encode but reuses the Coder, which saves an allocation.
func (c *Coder) Append(dst []byte, m Message) []byte {
	*c = Coder{buf: dst}
	m.Code(c)
	return c.buf
}

// Decode decodes b into m, which must be a zero value.
func Decode(b []byte, m Message) error {
	c := Coder{buf: b, decoding: true}
	return c.finish(m)
}

// The memory budget for the lists of an untrusted message is budgetBase plus budgetPerByte for
// each encoded byte, up to budgetMax.
const (
	budgetBase    = 256 << 10
	budgetPerByte = 32
	budgetMax     = 32 << 20
)

// DecodeUntrusted is like Decode for input from a user or a node. It rejects a message whose lists
// would need far more memory than its encoded size: an empty element takes two bytes but can
// decode to a struct of a kilobyte.
func DecodeUntrusted(b []byte, m Message) error {
	c := Coder{buf: b, decoding: true, budget: budgetFor(b)}
	return c.finish(m)
}

func budgetFor(b []byte) uintptr { return min(budgetBase+budgetPerByte*uintptr(len(b)), budgetMax) }

// DecodeRequest is like DecodeUntrusted and DecodeStrict together. It also returns the approximate size of m in
// memory, in bytes.
func DecodeRequest(b []byte, m Message) (size int, err error) {
	c := Coder{buf: b, decoding: true, isStrict: true, budget: budgetFor(b)}
	err = c.finish(m)
	return len(b) + int(c.spent), err
}

// charge counts an allocation against the budget and reports whether decoding may continue.
func (c *Coder) charge(bytes uintptr) bool {
	c.spent += bytes
	if c.budget != 0 && c.spent > c.budget {
		c.Fail("its lists are too long; split the request")
	}
	return c.err == nil
}

// Next is like DecodeStrict but reuses the Coder and its Intern function.
func (c *Coder) Next(b []byte, m Message) error {
	*c = Coder{buf: b, decoding: true, isStrict: true, Intern: c.Intern}
	return c.finish(m)
}

func (c *Coder) finish(m Message) error {
	m.Code(c)
	for c.err == nil && c.hasField() {
		c.skipUnknown()
	}
	c.tag = 0
	if unknown, ok := c.err.(*UnknownFieldError); ok && unknown.Type == "" {
		unknown.Type = strings.TrimPrefix(fmt.Sprintf("%T", m), "*")
	}
	return c.err
}

// hasField reads the next tag if necessary and reports whether a field remains.
func (c *Coder) hasField() bool {
	if c.tag == 0 {
		if c.pos >= len(c.buf) {
			c.tag = endTag
		} else {
			c.tag = c.varint()
			if c.err == nil && (c.tag < 1<<3 || c.tag > maxTag) {
				c.Fail("invalid field number %d at byte %d", c.tag>>3, c.pos)
			}
		}
	}
	return c.tag != endTag && c.err == nil
}

// isPast reports whether the decoder's next tag is already beyond field n. Most fields are absent,
// so this fast check comes first.
func (c *Coder) isPast(n int) bool { return c.tag>>3 > uint64(n) }

// canSkip reports whether a scalar field needs no work: it is absent when decoding, or zero when
// encoding.
func (c *Coder) canSkip(n int, zero bool) bool { return c.isPast(n) || zero && !c.decoding }

// Decoding reports whether the Coder is decoding. A hand-written Code method can use it to rebuild
// derived fields.
func (c *Coder) Decoding() bool { return c.decoding }

// Fail records an error, unless there already is one. Code methods call it for invalid values.
func (c *Coder) Fail(format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf("%w: "+format, append([]any{ErrCorrupt}, args...)...)
	}
}

// seek skips to field n and reports whether it is present with the expected wire type.
func (c *Coder) seek(n int, wireType uint64) bool {
	for c.hasField() {
		switch num := int(c.tag >> 3); {
		case num > n:
			return false
		case num < n:
			c.skipUnknown()
		case c.tag&7 != wireType:
			c.Fail("field %d has wire type %d, want %d", n, c.tag&7, wireType)
			return false
		default:
			c.tag = 0
			return true
		}
	}
	return false
}

// skipUnknown skips the value of the field whose tag was read.
func (c *Coder) skipUnknown() {
	t := c.tag
	c.tag = 0
	var value []byte
	switch t & 7 {
	case typeVarint:
		c.varint()
	case typeI64:
		c.take(8)
	case typeBytes:
		value = c.take(c.varint())
	case typeI32:
		c.take(4)
	default:
		c.Fail("unknown wire type %d of field %d", t&7, t>>3)
	}
	switch {
	case !c.isStrict || c.err != nil:
	case t == needField<<3|typeBytes:
		c.checkNeed(value)
	default:
		c.err = &UnknownFieldError{Number: t >> 3}
	}
}

func (c *Coder) varint() uint64 {
	if c.pos < len(c.buf) && c.buf[c.pos] < 0x80 { // fast path for one byte
		c.pos++
		return uint64(c.buf[c.pos-1])
	}
	return c.longVarint()
}

func (c *Coder) longVarint() uint64 {
	var v uint64
	for shift := uint(0); shift < 64; shift += 7 {
		if c.pos >= len(c.buf) {
			c.Fail("truncated varint at byte %d", c.pos)
			return 0
		}
		b := c.buf[c.pos]
		c.pos++
		if b < 0x80 {
			if shift == 63 && b > 1 {
				break
			}
			return v | uint64(b)<<shift
		}
		v |= uint64(b&0x7f) << shift
	}
	c.Fail("varint longer than 64 bits at byte %d", c.pos)
	return 0
}

func (c *Coder) take(n uint64) []byte {
	if c.err != nil {
		return nil
	}
	if n > uint64(len(c.buf)-c.pos) {
		c.Fail("need %d bytes at byte %d, but only %d remain", n, c.pos, len(c.buf)-c.pos)
		return nil
	}
	b := c.buf[c.pos : c.pos+int(n) : c.pos+int(n)]
	c.pos += int(n)
	return b
}

func appendVarint(b []byte, v uint64) []byte {
	for v >= 0x80 {
		b = append(b, byte(v)|0x80)
		v >>= 7
	}
	return append(b, byte(v))
}

func (c *Coder) putTag(n int, wireType uint64) {
	c.buf = appendVarint(c.buf, uint64(n)<<3|wireType)
}

// Uint64 codes an unsigned integer.
func (c *Coder) Uint64(n int, v *uint64) {
	if c.decoding {
		if c.seek(n, typeVarint) {
			*v = c.varint()
		}
		return
	}
	if *v != 0 {
		c.putTag(n, typeVarint)
		c.buf = appendVarint(c.buf, *v)
	}
}

// Int64 codes a signed integer in zigzag form, which keeps small magnitudes short.
func (c *Coder) Int64(n int, v *int64) {
	if c.canSkip(n, *v == 0) {
		return
	}
	u := uint64(*v)<<1 ^ uint64(*v>>63)
	c.Uint64(n, &u)
	if c.decoding {
		*v = int64(u>>1) ^ -int64(u&1)
	}
}

// Bool codes a boolean.
func (c *Coder) Bool(n int, v *bool) {
	if c.canSkip(n, !*v) {
		return
	}
	var u uint64
	if *v {
		u = 1
	}
	c.Uint64(n, &u)
	if c.decoding {
		*v = u != 0
	}
}

// String codes a string, which need not be valid UTF-8.
func (c *Coder) String(n int, v *string) {
	if c.decoding {
		if c.seek(n, typeBytes) {
			*v = c.text(c.take(c.varint()))
		}
		return
	}
	if *v != "" {
		c.putTag(n, typeBytes)
		c.buf = appendVarint(c.buf, uint64(len(*v)))
		c.buf = append(c.buf, *v...)
	}
}

func (c *Coder) text(b []byte) string {
	if c.Intern != nil {
		return c.Intern(b)
	}
	return string(b)
}

// Bytes codes a byte slice. The decoded slice is a copy.
func (c *Coder) Bytes(n int, v *[]byte) {
	if c.decoding {
		if c.seek(n, typeBytes) {
			if b := c.take(c.varint()); len(b) > 0 {
				*v = append([]byte(nil), b...)
			}
		}
		return
	}
	if len(*v) != 0 {
		c.putTag(n, typeBytes)
		c.buf = appendVarint(c.buf, uint64(len(*v)))
		c.buf = append(c.buf, *v...)
	}
}

// BytesNoCopy is like Bytes, but the decoded slice aliases the input and must not be modified.
func (c *Coder) BytesNoCopy(n int, v *[]byte) {
	if !c.decoding {
		c.Bytes(n, v)
	} else if c.seek(n, typeBytes) {
		if b := c.take(c.varint()); len(b) > 0 {
			*v = b[:len(b):len(b)]
		}
	}
}

// Fixed codes a fixed-length byte array, such as a hash, passed as the slice v. An all-zero array
// is omitted.
func (c *Coder) Fixed(n int, v []byte) {
	if c.decoding {
		if c.seek(n, typeBytes) {
			b := c.take(c.varint())
			if c.err == nil && len(b) != len(v) {
				c.Fail("field %d has %d bytes, want %d", n, len(b), len(v))
			}
			copy(v, b)
		}
		return
	}
	for _, x := range v {
		if x != 0 {
			c.putTag(n, typeBytes)
			c.buf = appendVarint(c.buf, uint64(len(v)))
			c.buf = append(c.buf, v...)
			return
		}
	}
}

// writeMessage encodes m as field n. An empty message is written only if present is set.
func (c *Coder) writeMessage(n int, m Message, present bool) {
	c.putTag(n, typeBytes)
	at := len(c.buf)
	c.buf = append(c.buf, 0) // placeholder, sufficient for a length below 128
	m.Code(c)
	size := len(c.buf) - at - 1
	if size == 0 && !present {
		c.buf = c.buf[:at-tagLen(n)]
		return
	}
	if size < 0x80 {
		c.buf[at] = byte(size)
		return
	}
	extra := (bits.Len64(uint64(size))+6)/7 - 1
	for range extra {
		c.buf = append(c.buf, 0)
	}
	copy(c.buf[at+1+extra:], c.buf[at+1:at+1+size])
	appendVarint(c.buf[:at], uint64(size))
}

func tagLen(n int) int { return (bits.Len64(uint64(n)<<3|typeBytes) + 6) / 7 }

// readMessage decodes the nested message at the current position by temporarily narrowing the
// buffer. Allocating a Coder per message took a tenth of the time of a restore.
func (c *Coder) readMessage(m Message) {
	size := c.varint()
	if c.err == nil && size > uint64(len(c.buf)-c.pos) {
		c.Fail("need %d bytes at byte %d, but only %d remain", size, c.pos, len(c.buf)-c.pos)
	}
	if c.err != nil {
		return
	}
	all := c.buf
	c.buf = all[:c.pos+int(size)]
	c.finish(m)
	c.buf = all
}
