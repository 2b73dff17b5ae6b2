package wire

import (
	"fmt"

	"muster/internal/version"
)

// Need is the oldest cluster version that can read a message. The zero value means every version.
type Need struct {
	Version version.Cluster
	Field   string // a field or a constant that Version has added, such as "job.Request.Project"
}

// Code implements Message.
func (n *Need) Code(c *Coder) {
	Uint(c, 1, &n.Version)
	c.String(2, &n.Field)
}

// Since codes a field that a cluster version has added. code must visit only that field.
func (c *Coder) Since(v version.Cluster, field string, code func()) {
	at, outer := len(c.buf), c.need
	code()
	switch {
	case c.decoding || len(c.buf) == at:
	case c.limit != 0 && v > c.limit:
		c.buf = c.buf[:at]
		c.need = outer
	case v > c.need.Version:
		c.need = Need{Version: v, Field: field}
	}
}

// SinceValue codes a field that can hold a constant that a cluster version has added. The field counts as that new only
// while it holds the constant.
func (c *Coder) SinceValue(v version.Cluster, constant string, isHeld bool, code func()) {
	if isHeld {
		c.Since(v, constant, code)
	} else {
		code()
	}
}

// EncodeWithNeed is like Encode, and also returns what a reader needs. Only fields that are set count.
func EncodeWithNeed(dst []byte, m Message) ([]byte, Need) {
	c := Coder{buf: dst}
	m.Code(&c)
	return c.buf, c.need
}

// NeedOf returns what a reader of m needs.
func NeedOf(m Message) Need {
	_, need := EncodeWithNeed(make([]byte, 0, 256), m)
	return need
}

// needField is the number of the field that EncodeInstruction appends. It is the highest, and no tag can name it.
const needField = maxTag >> 3

// EncodeInstruction is like Encode for a message that an older release may read strictly, such as a request. It appends
// what a reader needs, because the reader would notice a new field, but not a new value in an old one. The result is not
// canonical, so it must not be hashed as state.
func EncodeInstruction(dst []byte, m Message) []byte {
	c := Coder{buf: dst}
	m.Code(&c)
	if c.need.Version != 0 {
		c.writeMessage(needField, &c.need, true)
	}
	return c.buf
}

// checkNeed fails unless this build supports the encoded Need.
func (c *Coder) checkNeed(encoded []byte) {
	var need Need
	if c.err = Decode(encoded, &need); c.err == nil && need.Version > version.Newest {
		c.err = &UnknownFieldError{Number: needField, Need: need}
	}
}

// EncodeFor is like Encode, but omits the fields that are newer than v or hold a newer constant. It suits what a daemon
// has observed by itself, which the older release would not have recorded either. It must not be used for what a
// user has asked for.
func EncodeFor(v version.Cluster, dst []byte, m Message) []byte {
	c := Coder{buf: dst, limit: v}
	m.Code(&c)
	return c.buf
}

// DecodeStrict is like Decode, but returns an *UnknownFieldError instead of skipping a field. Use it for stored data and
// for instructions, of which no part may be lost.
func DecodeStrict(b []byte, m Message) error {
	c := Coder{buf: b, decoding: true, isStrict: true}
	return c.finish(m)
}

// UnknownFieldError reports a field or a value that a newer release has probably written.
type UnknownFieldError struct {
	Type   string // such as "job.Request"
	Number uint64
	Need   Need // what the sender has declared, for a value
}

// Error implements error.
func (e *UnknownFieldError) Error() string {
	if e.Need.Version != 0 {
		return fmt.Sprintf("%.80q of cluster version %d is unknown to Muster %s", e.Need.Field, e.Need.Version, version.String())
	}
	return fmt.Sprintf("field %d of %s is unknown to Muster %s", e.Number, e.Type, version.String())
}

// Unwrap returns ErrCorrupt.
func (e *UnknownFieldError) Unwrap() error { return ErrCorrupt }
