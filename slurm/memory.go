package slurm

import (
	"fmt"
	"strings"

	"muster/slurm/field"
)

// ParseMegabytes parses a size as for --mem and --tmp and returns it in units of 2^20 bytes. The
// number may have a case-insensitive suffix K, M (the default), G or T, optionally followed by B.
// Kilobytes are rounded up.
func ParseMegabytes(text string) (uint64, error) {
	text = strings.TrimPrefix(strings.TrimLeft(text, Blanks), "+")
	i := 0
	for i < len(text) && text[i] >= '0' && text[i] <= '9' {
		i++
	}
	errInvalid := fmt.Errorf("invalid size %q: use a whole number with an optional K, M, G or T suffix", text)
	if i == 0 || i > 18 {
		return 0, errInvalid
	}
	var n uint64
	for _, c := range []byte(text[:i]) {
		n = n*10 + uint64(c-'0')
	}
	unit := strings.ToUpper(text[i:])
	if len(unit) == 2 && unit[1] == 'B' {
		unit = unit[:1]
	}
	factor := uint64(1)
	switch unit {
	case "", "M":
	case "K":
		n = (n + 1023) / 1024
	case "G":
		factor = 1 << 10
	case "T":
		factor = 1 << 20
	default:
		return 0, errInvalid
	}
	if n > field.MaxMegabytes/factor {
		return 0, fmt.Errorf("size %q exceeds the maximum of %d MB", text, uint64(field.MaxMegabytes))
	}
	return n * factor, nil
}
