package rest

import (
	"fmt"
	"strings"
	"testing"
)

// An error that quotes the body once for each unknown key has the size of their product. Unlike the rounds of
// test/robustness/requestfuzz/flood, this test waits for the response however long it takes.
func TestUnknownKeys_GetShortError(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	body := object{"script": strings.Repeat("x", 100_000)}
	for i := range 500 {
		body[fmt.Sprint("k", i)] = 0
	}
	check := func(c *client, path string) {
		if reply := c.expect(400, "POST", path, body); len(reply) > 32<<10 {
			c.t.Errorf("POST %s: the error has %d bytes, want at most 32 KiB", path, len(reply))
		}
	}
	check(s.admin, "/api/v1/jobs")
	t.Run("operation that the user may not use", func(t *testing.T) { check(s.stranger(t), "/api/v1/nodes/n1/drain") })
}
