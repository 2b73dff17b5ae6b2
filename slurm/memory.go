package slurm

import (
	"fmt"
	"math/big"
	"slices"
	"strings"

	"muster/slurm/field"
)

// ParseMegabytes parses a size as for --mem and --tmp and returns it in units of 2^20 bytes, rounded up. The number
// may have a case-insensitive suffix K, M (the default), G or T, optionally followed by B, i or iB. Only one in G or T
// may have a fraction: 0.5 is more likely a forgotten suffix than half a megabyte.
func ParseMegabytes(text string) (uint64, error) {
	text = strings.TrimPrefix(strings.TrimLeft(text, Blanks), "+")
	number := text[:len(text)-len(strings.TrimLeft(text, "0123456789."))]
	unit := strings.ToUpper(text[len(number):])
	if unit == "" {
		unit = "M"
	}
	power := strings.IndexByte("KMGT", unit[0])
	whole, fraction, hasFraction := strings.Cut(number, ".")
	size, isNumber := new(big.Rat), false
	// Three digits may follow a separator of thousands.
	if len(whole) <= 18 && (!hasFraction || power >= 2 && (len(fraction) < 3 || whole == "0" && len(fraction) < 10)) {
		_, isNumber = size.SetString(number)
	}
	if !isNumber || power < 0 || !slices.Contains([]string{"", "B", "I", "IB"}, unit[1:]) {
		return 0, fmt.Errorf("invalid size %q: use a number with an optional K, M, G or T suffix, such as 500M or 1.5G", text)
	}
	size.Mul(size, big.NewRat(1<<(10*power), 1<<10))
	n, rest := new(big.Int).QuoRem(size.Num(), size.Denom(), new(big.Int))
	if !n.IsUint64() || n.Uint64() > field.MaxMegabytes-uint64(rest.Sign()) {
		return 0, fmt.Errorf("size %q exceeds the maximum of %d MB", text, uint64(field.MaxMegabytes))
	}
	return n.Uint64() + uint64(rest.Sign()), nil
}
