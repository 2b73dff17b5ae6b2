package pilot

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/test/robustness/pilot/check"
)

func TestParseRecord(t *testing.T) {
	const line = "j001|7_1|9|2|bob|a|CANCELLED by 0|n[5,1-2]|cpu=8,gres/gpu=4,mem=800M,node=4|100|110|80|why"
	got, err := parseRecord(strings.Split(line, "|"))
	want := check.Record{
		Job: "j001", ID: "9", Task: 1, Attempt: 2, User: "bob", Account: "a", State: "CANCELLED", Comment: "why",
		Nodes: []string{"n5", "n1", "n2"}, Spares: 1, Allocated: check.Resources{CPUs: 8, MemoryMB: 800, GPUs: 4},
		Start: time.Unix(100, 0), End: time.Unix(110, 0), CPUSeconds: 80,
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("error %v, difference:\n%s", err, diff)
	}
	for good, bad := range map[string]string{"7_1": "7_x", "|2|": "||", "n[5,1-2]": "c1", "1-2": "1-", "800M": "1G", "|110|": "|soon|", "|80|": "||"} {
		if _, err := parseRecord(strings.Split(strings.Replace(line, good, bad, 1), "|")); err == nil {
			t.Errorf("%q is accepted in place of %q", bad, good)
		}
	}
}
