package admit

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestSubmit_ComparesOversizedJobWithNodes(t *testing.T) {
	c := newCore(t)
	for want, edit := range map[string]func(*api.SubmitJob){
		"needs 5000M of memory on a node": func(j *api.SubmitJob) { j.Request.Memory = job.Memory{Per: job.MemoryPerNode, MB: 5000} },
		"needs 6000M of memory (3000M per CPU) on a node": func(j *api.SubmitJob) {
			j.Request.Memory = job.Memory{Per: job.MemoryPerCPU, MB: 3000}
			j.Request.Size.CPUsPerTask = 2
		},
		"needs 9 CPUs on a node, but the nodes that it may use have at most 8": func(j *api.SubmitJob) { j.Request.Size.CPUsPerTask = 9 },
	} {
		_, err := c.Submit(t, 1000, edit)
		if e, ok := errors.AsType[*api.Error](err); !ok || !strings.Contains(e.Hint, want) {
			t.Errorf("got %#v, want a hint with %q", err, want)
		}
	}
}

// Each invalid request gets Slurm's error text and creates no job.
func TestSubmit_RejectsInvalid(t *testing.T) {
	tests := []struct {
		name string
		edit func(*api.SubmitJob)
		want string
	}{
		{"partition", func(j *api.SubmitJob) { j.Request.Partitions = []string{"nosuch"} }, "invalid partition specified: nosuch\nInvalid partition name specified"},
		{"closed partition", func(j *api.SubmitJob) { j.Request.Partitions = []string{"closed"} }, "Required partition not available (inactive or drain)"},
		{"root's partition", func(j *api.SubmitJob) { j.Request.Partitions = []string{"rootonly"} }, "Access/permission denied"},
		{"memory", func(j *api.SubmitJob) { j.Request.Memory = job.Memory{Per: job.MemoryPerNode, MB: 5000} }, "Memory specification can not be satisfied\nRequested node configuration is not available"},
		{"CPUs", func(j *api.SubmitJob) { j.Request.Size.CPUsPerTask = 9 }, "CPU count per node can not be satisfied\nRequested node configuration is not available"},
		{"GPUs", func(j *api.SubmitJob) { j.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 5}} }, "Requested node configuration is not available"},
		{"device", func(j *api.SubmitJob) { j.Request.GRES.PerNode = gres.Spec{{Name: "tpu", Count: 1}} }, "Invalid generic resource (gres) specification"},
		{"container", func(j *api.SubmitJob) { j.Request.Container = &job.Container{WorkDir: "/"} }, "container options need --container-image or --container-name"},
		{"feature", func(j *api.SubmitJob) { j.Request.Placement.Constraint = "nosuch" }, "Invalid feature specification"},
		{"node", func(j *api.SubmitJob) { j.Request.Placement.Nodes = []string{"nosuch"} }, "Invalid node name specified"},
		{"node of another partition", func(j *api.SubmitJob) {
			j.Request.Partitions = []string{"one"}
			j.Request.Placement.Nodes = []string{"n2"}
		}, "Requested node configuration is not available"},
		{"license", func(j *api.SubmitJob) { j.Request.Licenses = "foo:5" }, "Invalid license specification"},
		{"reservation", func(j *api.SubmitJob) { j.Request.Reservation = "nosuch" }, "Requested reservation is invalid"},
		{"array", func(j *api.SubmitJob) { j.Array = "1-1001" }, "Invalid job array specification"},
		{"dependency", func(j *api.SubmitJob) { j.Dependency = "afterok:99" }, "Job dependency problem"},
		{"nice", func(j *api.SubmitJob) { j.Request.Nice = -5 }, "Invalid --nice value"},
		{"deadline", func(j *api.SubmitJob) { j.Request.Timing.Deadline = 1 }, "Requested time limit is invalid (missing or exceeds some limit)"},
		{"too many tasks per core", func(j *api.SubmitJob) { j.Request.Size.TasksPerCore = 9 }, "Requested node configuration is not available"},
		{"too many tasks per socket", func(j *api.SubmitJob) { j.Request.Size.TasksPerSocket = 9 }, "Requested node configuration is not available"},
		{"too many CPUs per node", func(j *api.SubmitJob) { j.Request.Size.MinCPUsPerNode = 9 }, "CPU count per node can not be satisfied\nRequested node configuration is not available"},
		{"reservation signal without preemption", func(j *api.SubmitJob) { j.Request.Signal = job.Signal{Number: 10, Resv: true} }, "Preemption is required but is disabled on this system"},
		{"other cluster", func(j *api.SubmitJob) { j.Request.Cluster = "a,b" },
			"No cluster 'a' known by database.\nNo cluster 'b' known by database.\n'a,b' can't be reached now, or it is an invalid entry for --cluster.  Use 'sacctmgr list clusters' to see available clusters."},
		{"relative directory", func(j *api.SubmitJob) { j.Request.Batch.WorkDir = "x" }, `The working directory "x" is not an absolute path`},
	}
	c := newCore(t)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, err := c.Submit(t, 1000, test.edit)
			var e *api.Error
			if !errors.As(err, &e) || e.Text != test.want {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
	if n := c.Snapshot().JobCount(); n != 0 {
		t.Errorf("%d jobs were created, want 0", n)
	}
}

// A job that can never start is still accepted, and privileged fields sent by a user are ignored.
func TestSubmit_IgnoresPrivilegedFields(t *testing.T) {
	c := newCore(t)
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
		j.Request.AdminComment = "mine"
		j.HasPriority = true
		j.Priority = 99999
		j.Request.Size.MinNodes = 9
		j.Request.Size.MaxNodes = 9
		j.Request.Timing.ByAdmin = true
		j.Request.Size.ByAdmin = true
		j.Request.QOSByAdmin = true
	})
	if err != nil {
		t.Fatal(err)
	}
	j := c.Snapshot().Job(id)
	if j.Owner.User != "alice" || j.Request.AdminComment != "" || j.Priority == 99999 || j.QOS != "normal" || !j.Request.Requeue {
		t.Errorf("got %+v", j)
	}
	if req := j.Request; req.Timing.ByAdmin || req.Size.ByAdmin || req.QOSByAdmin {
		t.Errorf("ByAdmin flags sent by a user were kept: %+v", req)
	}
	if id, err = c.Submit(t, 1000, func(j *api.SubmitJob) {
		j.Hold = true
		j.Array = "1-5%2"
	}); err != nil {
		t.Fatal(err)
	}
	if j := c.Snapshot().ArrayTask(id, 3); j == nil || j.Hold != job.HeldByUser || j.Array.Throttle != 2 {
		t.Errorf("got %+v", j)
	}
}

// The -M list must include this cluster. Other names produce a message.
func TestSubmit_ClusterList(t *testing.T) {
	for list, notes := range map[string]string{
		"": "", "test": "", "TEST": "", "all": "", "test,b": "error: No cluster 'b' known by database.", "b,test": "error: No cluster 'b' known by database.",
	} {
		c := newCore(t)
		req := handlertest.MinimalSubmit()
		req.Jobs[0].Request.Cluster = list
		var reply api.SubmitReply
		if err := c.Call(t, 1000, api.MethodSubmit, req, &reply); err != nil {
			t.Errorf("%q: %v", list, err)
			continue
		}
		if got := strings.Join(reply.Messages, "|"); got != notes || len(reply.Jobs) != 1 {
			t.Errorf("%q: jobs %v, notes %q, want %q", list, reply.Jobs, got, notes)
		}
	}
}

// An eligible job lists its partitions by descending tier, and a held job in the order given.
func TestSubmit_PartitionOrder(t *testing.T) {
	for held, want := range map[bool]string{false: "high debug", true: "debug high"} {
		c := newCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Partitions = []partition.Partition{{Name: "debug", NodeList: "n[1-2]", Default: true}, {Name: "high", NodeList: "n1", PriorityTier: 5}}
		c.MustApply(t, &state.Configure{Cluster: cluster})
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Hold = held
			j.Request.Partitions = []string{"debug", "high", "debug"}
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.Snapshot().Job(id).Request.Partitions, " "); got != want {
			t.Errorf("held %v: partitions %q, want %q", held, got, want)
		}
	}
}

// As in Slurm, AllowGroups is checked at submit only with enforce_part_limits. Otherwise the job
// stays pending.
func TestAllowGroups(t *testing.T) {
	staff := func(s *api.SubmitJob) { s.Request.Partitions = []string{"staff"} }
	c := newCore(t)
	id, err := c.Submit(t, 1000, staff)
	if err != nil {
		t.Fatalf("without enforcement: %v", err)
	}
	if _, err := c.Submit(t, 1001, staff); err != nil {
		t.Fatalf("a member: %v", err)
	}
	if got := c.Snapshot().Job(id + 1).Owner.GroupNames; !slices.Equal(got, handlertest.Groups(1001)) {
		t.Errorf("the job has groups %v, want %v", got, handlertest.Groups(1001))
	}
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.EnforcePartLimits = "ALL"
	c.MustApply(t, &state.Configure{Cluster: cluster})
	var e *api.Error
	if _, err := c.Submit(t, 1000, staff); !errors.As(err, &e) || e.Text != "User's group not permitted to use this partition" {
		t.Errorf("non-member: %v", err)
	}
	for _, uid := range []uint32{0, 1001} {
		if _, err := c.Submit(t, uid, staff); err != nil {
			t.Errorf("uid %d: %v", uid, err)
		}
	}
}
