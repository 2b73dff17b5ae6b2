package reservations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/ctld/leader/reservation"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

// Each invalid request gets a specific error and creates no reservation.
func TestReservation_RejectsInvalid(t *testing.T) {
	tests := []struct {
		name, action, reservation, err string
		fields                         []string
	}{
		{name: "no start", action: "create", fields: []string{"Users=alice", "Nodes=n1", "Duration=5"}, err: "A start time must be given."},
		{name: "no end", action: "create", fields: []string{"Users=alice", "Nodes=n1", handlertest.Tomorrow}, err: "An end time or duration must be given."},
		{name: "duration of centuries", action: "create", fields: []string{"Users=alice", "Nodes=n1", handlertest.Tomorrow, "Duration=307445735"}, err: "Invalid duration"},
		{name: "end in centuries", action: "create", fields: []string{"Users=alice", "Nodes=n1", handlertest.Tomorrow, "EndTime=20000000000"}, err: "at most 292 years"},
		{name: "no access list", action: "create", fields: []string{"Nodes=n1", handlertest.Tomorrow, "Duration=5"}, err: "Accounts must be specified."},
		{name: "no resources", action: "create", fields: []string{"Users=alice", handlertest.Tomorrow, "Duration=5"}, err: "must be specified."},
		{name: "account", action: "create", fields: []string{"Accounts=nosuch", "Nodes=n1", handlertest.Tomorrow, "Duration=5"}, err: "Error creating the reservation: Invalid account"},
		{name: "long past", action: "create", fields: []string{"Users=alice", "Nodes=n1", "StartTime=86400", "Duration=5"}, err: "Error creating the reservation: Invalid time specified"},
		{name: "unknown flag", action: "create", fields: []string{"Users=alice", "Nodes=n1", handlertest.Tomorrow, "Duration=5", "Flags=x_float"}, err: "Error parsing flags x_float.  No reservation created."},
		{name: "two periods", action: "create", fields: []string{"Users=alice", "Nodes=n1", handlertest.Tomorrow, "Duration=5", "Flags=DAILY,WEEKLY"}, err: "Requested reservation is invalid"},
		{name: "longer than its period", action: "create", fields: []string{"Users=alice", "Nodes=n1", handlertest.Tomorrow, "Duration=90", "Flags=HOURLY"}, err: "overlaps with another reservation"},
		{name: "overlap of a later day", action: "create", fields: []string{"Users=alice", "Nodes=n1", "StartTime=1796259200", "Duration=5"}, err: "overlaps with another reservation"},
		{name: "overlap", action: "create", fields: []string{"Users=alice", "Nodes=n2", handlertest.Tomorrow, "Duration=5"}, err: "Error creating the reservation: Requested reservation overlaps with another reservation"},
		{name: "users and groups", action: "create", fields: []string{"Users=alice", "Groups=lab", "Nodes=n1", handlertest.Tomorrow, "Duration=5"}, err: "Users and Groups are mutually exclusive."},
		{name: "no such QOS", action: "create", fields: []string{"QOS=nosuch", "Nodes=n1", handlertest.Tomorrow, "Duration=5"}, err: "Error creating the reservation: Invalid qos specification"},
		{name: "no such license", action: "create", fields: []string{"Users=alice", "Licenses=nosuch", handlertest.Tomorrow, "Duration=5"}, err: "Error creating the reservation: Invalid license specification"},
		{name: "no such feature", action: "create", fields: []string{"Users=alice", "NodeCnt=1", "Features=nosuch", handlertest.Tomorrow, "Duration=5"}, err: "Requested node configuration is not available"},
		{name: "a user without the account", action: "create", fields: []string{"Users=alice", "Accounts=root", "Nodes=n1", handlertest.Tomorrow, "Duration=5"}, err: "Invalid account"},
		{name: "derived flag", action: "create", fields: []string{"Users=alice", "Nodes=n1", handlertest.Tomorrow, "Duration=5", "Flags=SPEC_NODES"}, err: "Error parsing flags SPEC_NODES.  No reservation created."},
		{name: "update of unknown reservation", action: "update", fields: []string{"Duration=5"}, err: "slurm_update error: Requested reservation is invalid"},
		{name: "deletion of unknown reservation", action: "delete", err: "Requested reservation is invalid"},
	}
	for _, tt := range tests {
		c := newCore(t)
		if _, err := c.Reserve(t, "create", "other", "Users=bob", "Nodes=n2", handlertest.Tomorrow, "Duration=60"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Reserve(t, "create", "daily", "Users=bob", "Nodes=n1", "StartTime=1796172800", "Duration=60", "Flags=daily"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Reserve(t, tt.action, "r", tt.fields...); err == nil || !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.err)
		}
		if c.Snapshot().Reservation("r") != nil {
			t.Errorf("%s: reservation was created", tt.name)
		}
	}
}

// With FORCE_START a recurring reservation may start in the past, provided that its first
// occurrence has not ended.
func TestReservation_ForceStart(t *testing.T) {
	for flags, want := range map[string]string{
		"DAILY": "Invalid time specified", "FORCE_START": "FORCE_START flag requires a reoccuring reservation", "DAILY,FORCE_START": "",
	} {
		for minutes, want := range map[int]string{90: want, 30: "Invalid time specified"} {
			c := newCore(t)
			hourAgo := fmt.Sprintf("StartTime=%d", c.Now()/1000-3600)
			_, err := c.Reserve(t, "create", "r", "Users=alice", "Nodes=n1", hourAgo, fmt.Sprint("Duration=", minutes), "Flags="+flags)
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s, %d minutes: %v, want %q", flags, minutes, err, want)
			}
		}
	}
}

// The way nodes were specified is recorded in the flags, and NodeCnt prefers the nodes that the
// reservation already has.
func TestReservation_NodesAndFlags(t *testing.T) {
	tests := []struct {
		name         string
		create       []string
		update       []string
		nodes, flags string
	}{
		{name: "named", create: []string{"Nodes=n2"}, nodes: "n2", flags: "SPEC_NODES"},
		{name: "all", create: []string{"Nodes=ALL", "Flags=MAINT"}, nodes: "n[1-2]", flags: "MAINT,SPEC_NODES,ALL_NODES"},
		{name: "of a partition", create: []string{"Nodes=ALL", "PartitionName=one", "Flags=PART_NODES"}, nodes: "n1", flags: "SPEC_NODES,PART_NODES"},
		{name: "counted", create: []string{"NodeCnt=1"}, nodes: "n1"},
		{name: "floating start", create: []string{"NodeCnt=1", "Flags=time_float"}, nodes: "n1", flags: "TIME_FLOAT"},
		{name: "duplicate node", create: []string{"Nodes=n2,n2"}, nodes: "n2", flags: "SPEC_NODES"},
		{name: "add a node", create: []string{"Nodes=n2"}, update: []string{"Nodes=+n1"}, nodes: "n[1-2]", flags: "SPEC_NODES"},
		{name: "remove a node", create: []string{"Nodes=n1,n2"}, update: []string{"Nodes=-n1"}, nodes: "n2", flags: "SPEC_NODES"},
		{name: "flags in Slurm's order", create: []string{"Nodes=n2", "Flags=magnetic,ignore_jobs,OVERLAP"}, nodes: "n2", flags: "OVERLAP,IGNORE_JOBS,SPEC_NODES,MAGNETIC"},
		{name: "other flags", create: []string{"Nodes=n2"}, update: []string{"Flags=maint"}, nodes: "n2", flags: "MAINT,SPEC_NODES"},
		{name: "flags are added", create: []string{"NodeCnt=1", "Flags=flex"}, update: []string{"Flags=magnetic"}, nodes: "n1", flags: "FLEX,MAGNETIC"},
		{name: "flags with signs", create: []string{"NodeCnt=1", "Flags=flex,purge_comp=1"}, update: []string{"Flags=-flex,purge_comp,+maint"}, nodes: "n1", flags: "MAINT"},
		{name: "short flags", create: []string{"NodeCnt=1", "Flags=maintenance,ignore,purge"}, nodes: "n1", flags: "MAINT,IGNORE_JOBS,PURGE_COMP=00:05:00"},
		{name: "new purge time", create: []string{"NodeCnt=1", "Flags=purge_comp=1"}, update: []string{"Flags=purge_comp=90"}, nodes: "n1", flags: "PURGE_COMP=01:30:00"},
		{name: "purge time is kept", create: []string{"NodeCnt=1", "Flags=purge_comp=2-03:04:05"}, update: []string{"Flags=flex"}, nodes: "n1", flags: "FLEX,PURGE_COMP=2-03:04:05"},
		{name: "swap a node", create: []string{"Nodes=n1"}, update: []string{"Nodes=-n1,+n2"}, nodes: "n2", flags: "SPEC_NODES"},
		{name: "reselect", create: []string{"Nodes=n2"}, update: []string{"Nodes="}, nodes: "n1"},
		{name: "count overrides names", create: []string{"Nodes=n1"}, update: []string{"Nodes=n2", "NodeCnt=2"}, nodes: "n[1-2]", flags: "SPEC_NODES"},
		{name: "no longer all", create: []string{"Nodes=ALL"}, update: []string{"NodeCnt=1"}, nodes: "n1", flags: "SPEC_NODES"},
		{name: "counted again", create: []string{"Nodes=n2"}, update: []string{"NodeCnt=1"}, nodes: "n2", flags: "SPEC_NODES"},
	}
	for _, tt := range tests {
		c := newCore(t)
		if out, err := c.Reserve(t, "create", "r", append(tt.create, "Users=alice", handlertest.Tomorrow, "Duration=INFINITE")...); err != nil || out != "Reservation created: r" {
			t.Errorf("%s: %q, %v", tt.name, out, err)
			continue
		}
		if tt.update != nil {
			if out, err := c.Reserve(t, "update", "r", tt.update...); err != nil || out != "Reservation updated." {
				t.Errorf("%s: %q, %v", tt.name, out, err)
			}
		}
		r := c.Snapshot().Reservation("r")
		if flags := partition.FormatReservationFlags(r.Flags, r.PurgeSeconds); r.NodeList != tt.nodes || flags != tt.flags {
			t.Errorf("%s: nodes %s, flags %s; want %s, %s", tt.name, r.NodeList, flags, tt.nodes, tt.flags)
		}
		if got := r.End - r.Start; got != job.Time(365*24*3600_000) {
			t.Errorf("%s: an unlimited duration is %d ms, want a year", tt.name, got)
		}
	}
}

// CoreCnt is spread over the nodes, avoiding cores that other reservations hold.
func TestReservation_Cores(t *testing.T) {
	for _, tt := range []struct {
		name, err string
		fields    []string
		nodes     string
		cores     []uint32
	}{
		{name: "total count", fields: []string{"CoreCnt=10"}, nodes: "n[1-2]", cores: []uint32{3, 7}},
		{name: "with node count", fields: []string{"CoreCnt=4", "NodeCnt=2"}, nodes: "n[1-2]", cores: []uint32{3, 1}},
		{name: "named nodes", fields: []string{"Nodes=n1,n2", "CoreCnt=5"}, nodes: "n[1-2]", cores: []uint32{3, 2}},
		{name: "one core", fields: []string{"CoreCnt=1"}, nodes: "n1", cores: []uint32{1}},
		{name: "as TRES", fields: []string{"TRES=cpu=2,license/foo=1"}, nodes: "n[1-2]", cores: []uint32{1, 1}},
		{name: "more than are free", fields: []string{"CoreCnt=12"}, err: api.CodeNodesBusy.Text()},
		{name: "more than are free on the named node", fields: []string{"Nodes=n1", "CoreCnt=4"}, err: api.CodeNodesBusy.Text()},
		{name: "per-node list", fields: []string{"Nodes=n1,n2", "CoreCnt=1,6"}, err: "no longer valid"},
		{name: "whole node overlaps reserved cores", fields: []string{"Nodes=n1"}, err: api.CodeReservationOverlap.Text()},
		{name: "unknown GRES", fields: []string{"TRES=gres/foo=2"}, err: "Invalid Trackable RESource"},
	} {
		c := newCore(t)
		if _, err := c.Reserve(t, "create", "other", "Users=bob", "Nodes=n1", "CoreCnt=5", handlertest.Tomorrow, "Duration=60"); err != nil {
			t.Fatal(err)
		}
		_, err := c.Reserve(t, "create", "r", append(tt.fields, "Users=alice", handlertest.Tomorrow, "Duration=60")...)
		if tt.err != "" || err != nil {
			if err == nil || tt.err == "" || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("%s: %v, want %q", tt.name, err, tt.err)
			}
			continue
		}
		if r := c.Snapshot().Reservation("r"); r.NodeList != tt.nodes || !slices.Equal(r.Cores, tt.cores) {
			t.Errorf("%s: %s with %v cores", tt.name, r.NodeList, r.Cores)
		}
	}
}

// Cores and GPUs are distributed over nodes as in Slurm 26.05.
func TestReservation_GPUs(t *testing.T) {
	for _, tt := range []struct {
		name, err string
		fields    []string
		nodes     string
		cores     []uint32
		gpus      []uint64
	}{
		{name: "all cores", fields: []string{"TRES=gres/gpu=2"}, nodes: "n1", cores: []uint32{8}, gpus: []uint64{2}},
		{name: "of two nodes", fields: []string{"TRES=gres/gpu=6"}, nodes: "n[1-2]", cores: []uint32{8, 8}, gpus: []uint64{4, 2}},
		{name: "some cores", fields: []string{"TRES=gres/gpu=2,cpu=4"}, nodes: "n1", cores: []uint32{4}, gpus: []uint64{2}},
		{name: "by node", fields: []string{"NodeCnt=2", "TRESPerNode=gres/gpu=1"}, nodes: "n[1-2]", cores: []uint32{1, 1}, gpus: []uint64{1, 1}},
		{name: "by node with cores", fields: []string{"NodeCnt=2", "TRESPerNode=gres/gpu=2,cpu=3"}, nodes: "n[1-2]", cores: []uint32{3, 3}, gpus: []uint64{2, 2}},
		{name: "of named nodes", fields: []string{"Nodes=n1,n2", "TRES=gres/gpu=3"}, nodes: "n[1-2]", cores: []uint32{8, 8}, gpus: []uint64{2, 1}},
		{name: "spread evenly", fields: []string{"NodeCnt=2", "TRES=gres/gpu=2,cpu=6"}, nodes: "n[1-2]", cores: []uint32{3, 3}, gpus: []uint64{1, 1}},
		{name: "with CoreCnt", fields: []string{"Nodes=n1", "CoreCnt=2", "TRES=gres/gpu=1"}, nodes: "n1", cores: []uint32{2}, gpus: []uint64{1}},
		{name: "more than there are", fields: []string{"TRES=gres/gpu=40"}, err: api.CodeNodesBusy.Text()},
	} {
		c := newCore(t)
		_, err := c.Reserve(t, "create", "r", append(tt.fields, "Users=alice", handlertest.Tomorrow, "Duration=60")...)
		if tt.err != "" || err != nil {
			if err == nil || tt.err == "" || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("%s: %v, want %q", tt.name, err, tt.err)
			}
			continue
		}
		r := c.Snapshot().Reservation("r")
		var gpus []uint64
		for _, id := range r.Nodes {
			gpus = append(gpus, r.GRESOn(id).Count("gpu"))
		}
		if r.NodeList != tt.nodes || !slices.Equal(r.Cores, tt.cores) || !slices.Equal(gpus, tt.gpus) {
			t.Errorf("%s: %s with %v cores and %v GPUs", tt.name, r.NodeList, r.Cores, gpus)
		}
		if _, err := c.Reserve(t, "create", "other", "Users=bob", "Nodes=n1", "CoreCnt=1", "TRES=gres/gpu=4", handlertest.Tomorrow, "Duration=60"); err == nil {
			t.Errorf("%s: a second reservation got all GPUs of n1", tt.name)
		}
		if _, err := c.Reserve(t, "update", "r", "Nodes=n2"); err == nil {
			t.Errorf("%s: changing Nodes without TRES was accepted", tt.name)
		}
	}
}

// A replacement node contributes as many cores as the node it replaces, and the other nodes keep
// their counts.
func TestReplaceNodes_KeepsCoreCounts(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	third := cluster.Nodes[0]
	third.Name = "n3"
	cluster.Nodes = append(slices.Clip(cluster.Nodes), third)
	cluster.Partitions = slices.Clone(cluster.Partitions)
	cluster.Partitions[0].NodeList = "n[1-3]"
	c.MustApply(t, &state.Configure{Cluster: cluster})
	c.MustApply(t, &state.NodeRegister{Name: "n3", BootID: "b", Journal: "j"})
	if _, err := c.Reserve(t, "create", "r", "Users=alice", "CoreCnt=10", "NodeCnt=2", "Flags=REPLACE_DOWN", handlertest.Tomorrow, "Duration=60"); err != nil {
		t.Fatal(err)
	}
	c.MustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{c.Snapshot().NodeByName("n1").ID}, Down: true})
	next, ok := reservation.ReplaceNodes(c.Snapshot(), c.Now(), c.Snapshot().Reservation("r"))
	if !ok || next.NodeList != "n[2-3]" || !slices.Equal(next.Cores, []uint32{2, 8}) {
		t.Errorf("after n1 (8 cores) went down: got %+v, %t", next, ok)
	}
}

// The start of a TIME_FLOAT reservation can be changed even after its original start time has
// passed.
func TestReservation_TimeFloatUpdate(t *testing.T) {
	c := newCore(t)
	in := func(minutes int64) string { return fmt.Sprint("StartTime=", c.Now().Unix()+minutes*60) }
	if _, err := c.Reserve(t, "create", "r", "Users=alice", "Nodes=n1", "Flags=TIME_FLOAT", in(10), "Duration=5"); err != nil {
		t.Fatal(err)
	}
	c.Time += 3600_000
	if _, err := c.Reserve(t, "update", "r", in(20)); err != nil {
		t.Fatal(err)
	}
	r := c.Snapshot().Reservation("r").At(c.Now())
	if ahead := r.Start.Sub(c.Now()).Round(time.Second); ahead != 20*time.Minute || r.End != r.Start+5*60_000 {
		t.Errorf("starts in %v and lasts %d ms, want 20m and 300000 ms", ahead, r.End-r.Start)
	}
	c.Time += 3600_000
	for minutes, free := range map[int64]bool{10: true, 22: false, 30: true} {
		if _, err := c.Reserve(t, "create", "other", "Users=alice", "Nodes=n1", in(minutes), "Duration=5"); (err == nil) != free {
			t.Errorf("second reservation in %d minutes: %v", minutes, err)
		}
		c.Reserve(t, "delete", "other")
	}
}

// A reservation can be updated while one of its nodes is down and after one has been removed from
// the cluster.
func TestReservation_UpdateWithMissingNodes(t *testing.T) {
	c := newCore(t)
	for name, cores := range map[string]string{"cores": "CoreCnt=4", "nodes": "Flags=OVERLAP"} {
		if _, err := c.Reserve(t, "create", name, "Users=alice", "Nodes=n1,n2", cores, handlertest.Tomorrow, "Duration=60"); err != nil {
			t.Fatal(err)
		}
	}
	c.MustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{c.Snapshot().NodeByName("n2").ID}, Down: true})
	if _, err := c.Reserve(t, "update", "cores", "Users=alice,bob"); err != nil {
		t.Errorf("while n2 is down: %v", err)
	}
	cluster := *c.Snapshot().Cluster()
	cluster.Nodes = cluster.Nodes[:1]
	cluster.Partitions = slices.Clone(cluster.Partitions)
	cluster.Partitions[0].NodeList = "n1"
	c.MustApply(t, &state.Configure{Cluster: cluster, Force: true})
	if _, err := c.Reserve(t, "update", "nodes", "Nodes=+n1"); err != nil || c.Snapshot().Reservation("nodes").NodeList != "n1" {
		t.Errorf("without n2: %v, nodes %s", err, c.Snapshot().Reservation("nodes").NodeList)
	}
}

// A reservation can be granted to an existing account.
func TestReservation_Account(t *testing.T) {
	c := newCore(t)
	if _, err := c.Reserve(t, "create", "r", "Accounts="+accounting.RootAccount, "Nodes=n1", handlertest.Tomorrow, "Duration=5"); err != nil {
		t.Fatal(err)
	}
	if r := c.Snapshot().Reservation("r"); !slices.Equal(r.Accounts, []string{accounting.RootAccount}) {
		t.Errorf("accounts %v", r.Accounts)
	}
}
