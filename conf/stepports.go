package conf

import (
	"strconv"
	"strings"

	"muster/job"
)

// stepPorts reads the range of ports that steps reserve from.
func (b *builder) stepPorts(text string) job.Ports {
	if text == "" {
		return job.Ports{}
	}
	from, to, _ := strings.Cut(text, "-")
	first, err := strconv.ParseUint(from, 10, 16)
	last, err2 := strconv.ParseUint(to, 10, 16)
	if err != nil || err2 != nil || first < 1024 || last < first {
		b.fail("programs.ports", "ports: %s is no range within 1024-65535; write one such as 12000-12999", kindOf(text))
		return job.Ports{}
	}
	return job.Ports{First: uint16(first), Count: uint16(last - first + 1)}
}
