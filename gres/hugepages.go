package gres

import (
	"math/bits"
	"strings"
)

// HugePages is the GRES name of huge pages. The type is the page size, as in hugepages:2MB:512.
const HugePages = "hugepages"

// ParsePageSize parses a huge page size such as 2MB or 1G into bytes. It returns false unless the
// size is a power of two of at least 1 KB.
func ParsePageSize(typ string) (uint64, bool) {
	size, ok := ParseCountOf(HugePages, strings.TrimSuffix(strings.ToUpper(typ), "B"))
	return size, ok && size >= 1<<10 && bits.OnesCount64(size) == 1
}
