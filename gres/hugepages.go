package gres

import (
	"math/bits"
	"strings"
)

// HugePages is the name under which huge pages are counted. The type is their size: hugepages:2MB:512.
const HugePages = "hugepages"

// PageSize reads a type of huge pages, such as 2MB or 1G, as bytes. It is false unless that is a power of
// two of at least 1 KB.
func PageSize(typ string) (uint64, bool) {
	size, ok := parseCount(strings.TrimSuffix(strings.ToUpper(typ), "B"))
	return size, ok && size >= 1<<10 && bits.OnesCount64(size) == 1
}
