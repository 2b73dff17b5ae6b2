package accounts

import (
	"fmt"
	"strings"
	"testing"
)

func TestChange_LimitsCoordinators(t *testing.T) {
	c := newAccountingCore(t)
	names := func(prefix string, n int) string {
		var list []string
		for i := range n {
			list = append(list, fmt.Sprint(prefix, i))
		}
		return strings.Join(list, ",")
	}
	run := func(uid uint32, line, limit string) {
		t.Helper()
		_, err := c.Sacctmgr(t, uid, line)
		if (err == nil) != (limit == "") || err != nil && !strings.Contains(err.Error(), limit) {
			t.Fatalf("%.40s: got error %.200v, want %q", line, err, limit)
		}
	}
	run(0, "add coordinator account=phys names=alice", "")
	run(1000, "add user "+names("u", 200)+" account=phys partition="+names("p", 100), "limit of 10000")
	run(1000, "add user "+names(strings.Repeat("u", 1000), 300)+" account=phys", "limit of 262144 bytes")

	text := strings.Repeat("x", 1000)
	inflate := "add account " + names("a", 9000) + " parent=phys description=" + text + " organization=" + text
	run(1000, inflate, "limit of 16 MiB")
	run(0, inflate, "")
	run(1000, "add user carol account=phys", "limit of 16 MiB")
}
