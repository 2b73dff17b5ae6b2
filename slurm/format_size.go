package slurm

import (
	"fmt"
	"strconv"
	"strings"
)

// unitLetters holds the size suffixes, indexed by Unit.
const unitLetters = "\x00KMGTP"

// Unit is a size unit or, if negative, a rule for choosing the output unit.
type Unit int8

// Size units, in steps of 1024, and rules for choosing one.
const (
	NoUnit Unit = iota
	Kilo
	Mega
	Giga
	Tera
	Peta
	AutoExact Unit = -1 // the largest unit that loses no precision; halves count as exact
	AutoShort Unit = -2 // the largest unit in which the value is at least 1
	KeepUnit  Unit = -3 // the input unit
)

// AppendSize appends the size n, given in unit in, converted to unit to. Like Slurm, it prints two
// decimals for a fractional value and no suffix for 0.
func AppendSize(dst []byte, n uint64, in, to Unit) []byte {
	if n == 0 {
		return append(dst, '0')
	}
	// The value in unit in is num / 2^shift.
	num := n
	shift := uint(0)
	switch {
	case to == AutoExact:
		for num>>shift >= 1024 && (num>>shift)%512 == 0 && in < Peta {
			shift += 10
			in++
		}
	case to == AutoShort:
		for num>>shift >= 1024 && in < Peta {
			shift += 10
			in++
		}
	case to >= NoUnit && to < in:
		for ; in > to; in-- {
			num <<= 10
		}
	case to > in:
		shift = 10 * uint(to-in)
		in = to
	}
	dst = appendShifted(dst, num, shift)
	if in > NoUnit {
		dst = append(dst, unitLetters[in])
	}
	return dst
}

// appendShifted appends n / 2^shift, with two decimals unless it is a whole number.
func appendShifted(dst []byte, n uint64, shift uint) []byte {
	whole := n >> shift
	rest := n & (1<<shift - 1)
	if rest == 0 {
		return strconv.AppendUint(dst, whole, 10)
	}
	hundredths := (rest*100 + 1<<(shift-1)) >> shift
	if shift > 50 { // rest*100 could overflow
		hundredths = rest >> (shift - 7) * 100 >> 7
	}
	if hundredths >= 100 {
		whole++
		hundredths = 0
	}
	dst = append(strconv.AppendUint(dst, whole, 10), '.')
	return append(dst, '0'+byte(hundredths/10), '0'+byte(hundredths%10))
}

// FormatSize formats the size n, given in unit in, in the largest exact unit.
func FormatSize(n uint64, in Unit) string { return string(AppendSize(nil, n, in, AutoExact)) }

// AppendThousands appends n as Slurm prints energy: in unit to, with steps of 1000, and with two
// decimals for a fractional value. Exact selects the largest unit in which the value is at least
// 1.
func AppendThousands(dst []byte, n uint64, to Unit) []byte {
	in := NoUnit
	size := uint64(1)
	for in < Peta && (in < to || to == AutoExact && n/size >= 1000) {
		in++
		size *= 1000
	}
	if n%size == 0 {
		dst = strconv.AppendUint(dst, n/size, 10)
	} else {
		hundredths := (n + size/200) / (size / 100)
		dst = append(strconv.AppendUint(dst, hundredths/100, 10), '.', '0'+byte(hundredths/10%10), '0'+byte(hundredths%10))
	}
	if in > NoUnit && n > 0 {
		dst = append(dst, unitLetters[in])
	}
	return dst
}

// ParseSize parses a size as Slurm prints it, such as 1500M or 1.50T, and returns it in the given unit. A
// number without a suffix is already in that unit.
func ParseSize(text string, to Unit) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	shift := 10 * int(to)
	number, unit := text, shift
	if at := strings.IndexByte("KMGTP", text[len(text)-1]); at >= 0 {
		number = text[:len(text)-1]
		unit = 10 * (at + 1)
	}
	whole, part, _ := strings.Cut(number, ".")
	part = (part + "000")[:3]
	n, err := strconv.ParseUint(whole+part, 10, 53)
	if err != nil || n>>50 != 0 {
		return 0, fmt.Errorf("invalid size %q", text)
	}
	for ; unit > shift; unit -= 10 {
		if n>>53 != 0 {
			return 0, fmt.Errorf("size %q is too large", text)
		}
		n <<= 10
	}
	for ; unit < shift; unit += 10 {
		n = (n + 1023) >> 10
	}
	return (n + 500) / 1000, nil
}
