package conf

import (
	"strconv"
	"strings"

	"muster/job"
)

// stepPorts parses the port range for srun --resv-ports, such as "12000-12999".
func (b *builder) stepPorts(text string) job.Ports {
	if text == "" {
		return job.Ports{}
	}
	from, to, _ := strings.Cut(text, "-")
	first, firstErr := strconv.ParseUint(from, 10, 16)
	last, lastErr := strconv.ParseUint(to, 10, 16)
	parsed := firstErr == nil && lastErr == nil
	if !parsed || first < 1024 || last < first {
		b.fail("programs.ports", "ports: %s: want a range within 1024-65535, such as 12000-12999", describe(text))
		return job.Ports{}
	}
	return job.Ports{First: uint16(first), Count: uint16(last - first + 1)}
}
