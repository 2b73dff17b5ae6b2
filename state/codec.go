package state

import "muster/internal/wire"

// This file holds the codecs that cannot be generated from struct tags; see wire_gen.go for the rest.

// Code implements wire.Message. A Tick has no fields.
func (t *Tick) Code(*wire.Coder) {}

// Code implements wire.Message.
func (r *registryRecord) Code(c *wire.Coder) {
	change := toChange(r.Message)
	change.Code(c)
}

// Code implements wire.Message.
func (a *resultRow) Code(c *wire.Coder) {
	c.Fixed(1, a.id[:])
	wire.Int(c, 2, &a.at)
	wire.Uint(c, 3, &a.result.Code)
	c.String(4, &a.result.Text)
	wire.Ints(c, 5, &a.result.Jobs)
	skipped := make([]skipCodec, len(a.result.Skipped))
	for i, s := range a.result.Skipped {
		skipped[i] = skipCodec{s}
	}
	wire.Slice(c, 6, &skipped)
	if c.Decoding() && len(skipped) > 0 {
		a.result.Skipped = make([]Skip, len(skipped))
		for i, s := range skipped {
			a.result.Skipped[i] = s.skip
		}
	}
	wire.Uint(c, 7, &a.result.Step)
	wire.Uint(c, 12, &a.digest)
	wire.Struct(c, 15, &a.result.progress)
}

// skipCodec wraps Skip for wire encoding. Skip cannot have a Code method because it has a field of
// that name.
type skipCodec struct{ skip Skip }

// Code implements wire.Message.
func (s *skipCodec) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.skip.Job)
	wire.Uint(c, 2, &s.skip.Code)
	c.String(3, &s.skip.Text)
}

// Code implements wire.Message.
func (c *AmendHistory) Code(w *wire.Coder) { c.Correction.Code(w) }
