package nodes

import (
	"strings"
	"testing"

	"muster/api"
)

// Only root may create and delete partitions, and errors use Slurm's texts.
func TestPartitionCreateDelete(t *testing.T) {
	c := newCore(t)
	call := func(uid uint32, action string, fields ...string) error {
		req := &api.UpdateRequest{Action: action}
		for _, f := range fields {
			name, value, _ := strings.Cut(f, "=")
			req.Pairs = append(req.Pairs, api.Pair{Name: name, Value: value})
		}
		return c.Call(t, uid, api.MethodUpdatePartition, req, &api.ChangeReply{})
	}
	for _, tt := range []struct {
		uid    uint32
		action string
		fields []string
		err    string // "" for success
	}{
		{1000, "create", []string{"PartitionName=p", "Nodes=n1"}, "Invalid user id"},
		{0, "create", []string{"PartitionName=a b", "Nodes=n1"}, "Error creating the partition: Invalid partition name specified"},
		{0, "create", []string{"PartitionName=p", "Nodes=nosuch"}, "Invalid node name specified"},
		{0, "create", []string{"PartitionName=p", "Nodes=n1", "MaxTime=10", "PriorityTier=7"}, ""},
		{0, "create", []string{"PartitionName=p", "Nodes=n1"}, "Error creating the partition: Invalid partition name specified"},
		{0, "update", []string{"PartitionName=p"}, "No changes specified"},
		{0, "update", []string{"PartitionName=p", "State=DOWN"}, ""},
		{1000, "delete", []string{"PartitionName=p"}, "Invalid user id"},
		{0, "delete", []string{"PartitionName=p"}, ""},
		{0, "delete", []string{"PartitionName=p"}, "Invalid partition name specified"},
	} {
		err := call(tt.uid, tt.action, tt.fields...)
		if (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s %v by %d: %v, want %q", tt.action, tt.fields, tt.uid, err, tt.err)
		}
		if p := c.Snapshot().Partition("p"); tt.action == "create" && tt.err == "" && (p == nil || p.MaxTime != 10 || p.PriorityTier != 7 || len(p.Nodes) != 1) {
			t.Errorf("created partition: %+v", p)
		}
	}
}

// Nodes=+n2,-n1 adds to and removes from a partition's nodes.
func TestPartition_AddAndRemoveNodes(t *testing.T) {
	c := newCore(t)
	for _, tt := range []struct{ action, value, want string }{
		{"create", "n1", "n1"}, {"update", "+n2", "n[1-2]"}, {"update", "-n2,+n1", "n1"}, {"update", "+n2,-n1", "n2"}, {"update", "n1", "n1"},
	} {
		req := &api.UpdateRequest{Action: tt.action, Pairs: []api.Pair{{Name: "PartitionName", Value: "p"}, {Name: "Nodes", Value: tt.value}}}
		if err := c.Call(t, 0, api.MethodUpdatePartition, req, &api.ChangeReply{}); err != nil {
			t.Fatalf("%s Nodes=%s: %v", tt.action, tt.value, err)
		}
		if got := c.Snapshot().Partition("p").NodeList; got != tt.want {
			t.Errorf("%s Nodes=%s: %s, want %s", tt.action, tt.value, got, tt.want)
		}
	}
}
