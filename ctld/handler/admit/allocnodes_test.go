package admit

import (
	"strings"
	"testing"

	"muster/api"
	"muster/test/framework/handlertest"
)

// The fake controller's callers are on the host named login.
const restrictedPartitions = `
[[node]]
names = "n1"
cpus = 4
memory = 1000

[[partition]]
name = "near"
default = false
alloc_nodes = "head[1-2],login"

[[partition]]
name = "far"
default = false
alloc_nodes = "head[1-2]"

[[partition]]
name = "reserved"
default = false
req_resv = true
`

func TestSubmit_PartitionRestrictions(t *testing.T) {
	c := handlertest.NewFromConfig(t, restrictedPartitions, Methods())
	for _, test := range []struct {
		name       string
		uid        uint32
		partitions []string
		want       string
	}{
		{"listed host", 1000, []string{"near"}, ""},
		{"other host", 1000, []string{"far"}, api.CodeDenied.Text()},
		{"root on another host", 0, []string{"far"}, api.CodeDenied.Text()},
		{"no reservation", 1000, []string{"reserved"}, api.CodeDenied.Text()},
		{"no default partition", 1000, nil, "No partition specified"},
	} {
		_, err := c.Submit(t, test.uid, func(j *api.SubmitJob) {
			j.Request.Partitions = test.partitions
			j.Request.Batch.SubmitHost = "head1" // the controller must not trust it
		})
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got error %v, want %q", test.name, err, test.want)
		}
	}
}

func TestAllocNodes_CannotBeBypassed(t *testing.T) {
	c := handlertest.NewFromConfig(t, restrictedPartitions, Methods())
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Partitions = []string{"far", "near"} })
	if err != nil {
		t.Fatal(err)
	}
	checkPartitions := func(after string) {
		if got := c.Snapshot().Job(id).Request.Partitions; len(got) != 1 || got[0] != "near" {
			t.Errorf("after %s, the job may run in %v, want only near", after, got)
		}
	}
	checkPartitions("submission")
	if failure := updateField(t, c, 1000, id, "Partition", "near,far"); failure != "" {
		t.Fatal(failure)
	}
	checkPartitions("an update")
	if got := updateField(t, c, 1000, id, "Partition", "far"); !strings.Contains(got, api.CodeDenied.Text()) {
		t.Errorf("moving the job to far: got %q, want %q", got, api.CodeDenied.Text())
	}
}
