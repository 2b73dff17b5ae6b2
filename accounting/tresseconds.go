package accounting

import (
	"math/bits"

	"muster/partition"
)

// TRESSeconds is an amount of a resource, or of billing, multiplied by seconds. It is a 128-bit
// fixed-point number in units of 1/UnitsPerTRESSecond, so that billing weights with three decimals
// per MB, GB or TB add up without rounding.
//
// Arithmetic saturates at 0 and at 2^128-1. For scale, 10,000 nodes of 2 TB for ten years come to
// 2^93 without a weight.
type TRESSeconds struct {
	Hi uint64 `wire:"1"`
	Lo uint64 `wire:"2"`
}

// UnitsPerTRESSecond is the fixed-point scale of TRESSeconds.
const UnitsPerTRESSecond = partition.BillingUnit

// maxTRESSeconds returns the value at which arithmetic saturates.
func maxTRESSeconds() TRESSeconds { return TRESSeconds{^uint64(0), ^uint64(0)} }

// NewTRESSeconds returns the usage of holding amount for the given number of seconds.
func NewTRESSeconds(amount, seconds uint64) TRESSeconds {
	return TRESSecondsFromUnits(UnitsPerTRESSecond).Mul(amount).Mul(seconds)
}

// TRESSecondsFromUnits converts a count of fixed-point units to TRESSeconds.
func TRESSecondsFromUnits(n uint64) TRESSeconds { return TRESSeconds{Lo: n} }

// Add returns s+o, saturating on overflow.
func (s TRESSeconds) Add(o TRESSeconds) TRESSeconds {
	lo, c := bits.Add64(s.Lo, o.Lo, 0)
	hi, c := bits.Add64(s.Hi, o.Hi, c)
	if c != 0 {
		return maxTRESSeconds()
	}
	return TRESSeconds{hi, lo}
}

// Sub returns s-o, or 0 if o is larger.
func (s TRESSeconds) Sub(o TRESSeconds) TRESSeconds {
	lo, b := bits.Sub64(s.Lo, o.Lo, 0)
	hi, b := bits.Sub64(s.Hi, o.Hi, b)
	if b != 0 {
		return TRESSeconds{}
	}
	return TRESSeconds{hi, lo}
}

// Mul returns s*n, saturating on overflow.
func (s TRESSeconds) Mul(n uint64) TRESSeconds {
	over, high := bits.Mul64(s.Hi, n)
	carry, lo := bits.Mul64(s.Lo, n)
	hi, c := bits.Add64(high, carry, 0)
	if over != 0 || c != 0 {
		return maxTRESSeconds()
	}
	return TRESSeconds{hi, lo}
}

// Scale returns s*f, rounded to the nearest unit.
func (s TRESSeconds) Scale(f Fraction) TRESSeconds {
	if f >= One {
		return s
	}
	// The product has 192 bits: a, b, c from most to least significant.
	b1, c := bits.Mul64(s.Lo, uint64(f))
	a, b2 := bits.Mul64(s.Hi, uint64(f))
	b, carry := bits.Add64(b1, b2, 0)
	a += carry
	c, carry = bits.Add64(c, 1<<62, 0)
	b, carry = bits.Add64(b, 0, carry)
	a += carry
	return TRESSeconds{a<<1 | b>>63, b<<1 | c>>63}
}

// MulThousandths returns s*n/1000, rounded to the nearest unit.
func (s TRESSeconds) MulThousandths(n uint64) TRESSeconds {
	if n == 1000 {
		return s
	}
	p := s.Mul(n)
	if p == maxTRESSeconds() {
		return p
	}
	p = p.Add(TRESSecondsFromUnits(500))
	hi := p.Hi / 1000
	rest := p.Hi % 1000
	lo, _ := bits.Div64(rest, p.Lo, 1000)
	return TRESSeconds{hi, lo}
}

// Seconds returns the number of whole TRES-seconds, capped at 2^64-1.
func (s TRESSeconds) Seconds() uint64 {
	if s.Hi >= UnitsPerTRESSecond {
		return ^uint64(0)
	}
	n, _ := bits.Div64(s.Hi, s.Lo, UnitsPerTRESSecond)
	return n
}

// IsZero reports whether s is zero.
func (s TRESSeconds) IsZero() bool { return s == TRESSeconds{} }

// Compare returns -1, 0 or +1 as s is less than, equal to or greater than o.
func (s TRESSeconds) Compare(o TRESSeconds) int {
	switch {
	case s == o:
		return 0
	case s.Hi < o.Hi || s.Hi == o.Hi && s.Lo < o.Lo:
		return -1
	}
	return 1
}

// Fraction is a fixed-point number between 0 and One.
type Fraction uint64

// One is the Fraction that represents 1.
const One Fraction = 1 << 63

// Mul returns f*g, rounded to nearest.
func (f Fraction) Mul(g Fraction) Fraction {
	hi, lo := bits.Mul64(uint64(f), uint64(g))
	lo, c := bits.Add64(lo, 1<<62, 0)
	return Fraction((hi+c)<<1 | lo>>63)
}

// Millionths returns f in millionths, rounded down.
func (f Fraction) Millionths() uint64 {
	hi, lo := bits.Mul64(uint64(f), 1_000_000)
	return hi<<1 | lo>>63
}

// DecayFactor returns the fraction of past usage that remains after the given number of seconds.
// halfLife is in seconds; 0 disables decay. Each second removes 0.693/halfLife, as in Slurm's
// priority/multifactor, so that both arrive at the same usage.
func DecayFactor(halfLife uint32, seconds uint64) Fraction {
	if halfLife == 0 {
		return One
	}
	hi, lo := bits.Mul64(693, uint64(One))
	lossPerSecond, _ := bits.Div64(hi, lo, 1000*uint64(halfLife))
	left := One
	base := One - min(One, Fraction(lossPerSecond))
	for n := seconds; n > 0; n >>= 1 {
		if n&1 != 0 {
			left = left.Mul(base)
		}
		base = base.Mul(base)
	}
	return left
}
