package admit

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/state"
)

func gpus(count uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: count}} }

func TestSubmit_ContradictoryGRES(t *testing.T) {
	oneNode := job.Size{MinNodes: 1, MaxNodes: 1, Tasks: 2}
	for _, tt := range []struct {
		name     string
		size     job.Size
		gres     job.GRESRequest
		accepted bool
	}{
		{"tasks share a node's GPUs", oneNode, job.GRESRequest{PerNode: gpus(2), PerTask: gpus(1)}, true},
		{"tasks spread over nodes", job.Size{Tasks: 2}, job.GRESRequest{PerNode: gpus(1), PerTask: gpus(1)}, true},
		{"too many tasks for a node's GPUs", oneNode, job.GRESRequest{PerNode: gpus(1), PerTask: gpus(1)}, false},
		{"task exceeds node", job.Size{Tasks: 1}, job.GRESRequest{PerNode: gpus(1), PerTask: gpus(2)}, false},
		{"task exceeds job", job.Size{Tasks: 1}, job.GRESRequest{PerJob: gpus(1), PerTask: gpus(2)}, false},
		{"node exceeds job", oneNode, job.GRESRequest{PerJob: gpus(1), PerNode: gpus(2)}, false},
		{"job exceeds nodes", oneNode, job.GRESRequest{PerJob: gpus(4), PerNode: gpus(2)}, false},
		{"socket exceeds node", oneNode, job.GRESRequest{PerSocket: gpus(2), PerNode: gpus(1)}, false},
		{"too many tasks per GPU", job.Size{Tasks: 4, TasksPerGPU: 1}, job.GRESRequest{PerJob: gpus(2)}, false},
		{"more nodes than GPUs", job.Size{Tasks: 17}, job.GRESRequest{PerJob: gpus(2)}, false},
		{"type in one option only", oneNode, job.GRESRequest{PerJob: gres.Spec{{Name: "gpu", Type: "a100", Count: 2}}, PerTask: gpus(1)}, false},
	} {
		_, err := newCore(t).Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.Size = tt.size
			j.Request.GRES = tt.gres
		})
		if (err == nil) != tt.accepted {
			t.Errorf("%s: got %v, want accepted %v", tt.name, err, tt.accepted)
		}
	}
}

// DenyOnLimit also checks the TRES that are derived from the request and the partition: billing,
// default memory and per-task GPUs.
func TestSubmit_DenyOnLimitDerivedTRES(t *testing.T) {
	for _, tt := range []struct{ change, want string }{
		{"qos high set maxtres=billing=4", "QOSMaxBillingPerJob"},
		{"qos high set maxtresmins=billing=40", "QOSMaxBillingMinutesPerJob"},
		{"qos high set maxtresperuser=billing=4", "QOSMaxBillingPerUser"},
		{"qos high set maxtresperaccount=billing=4", "MaxBillingPerAccount"},
		{"qos high set maxtrespernode=billing=4", "QOSMaxBillingPerNode"},
		{"qos high set grptres=billing=4", "QOSGrpBilling"},
		{"user alice set maxtres=billing=4", "AssocMaxBillingPerJob"},
		{"account phys set grptres=billing=4", "AssocGrpBilling"},
		{"qos high set maxtres=mem=200", "QOSMaxMemoryPerJob"},
		{"qos high set maxtres=gres/gpu=2", "QOSMaxGRESPerJob"},
	} {
		c := newAccountingCore(t)
		p := *c.Snapshot().Partition("debug")
		p.Billing = []job.TRESWeight{{TRES: "cpu", Weight: 2 * partition.BillingUnit}}
		c.MustApply(t, &state.SetPartition{Value: p})
		for _, line := range []string{"user alice set qos+=high", "qos high set flags=denyonlimit", tt.change} {
			if _, err := c.Sacctmgr(t, 0, "modify "+line); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
		}
		submit := func(tasks uint32) error {
			_, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
				j.Request.QOS = "high"
				j.Request.Timing.Limit = 10
				j.Request.Size.Tasks = tasks
				j.Request.GRES.PerTask = gpus(1)
			})
			return err
		}
		if err := submit(2); err != nil {
			t.Errorf("%s: a job at the limit: %v", tt.change, err)
		}
		if err := submit(3); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want %s", tt.change, err, tt.want)
		}
	}
}

func TestSubmit_UntypedGPUsOnSlices(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		c := newCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Policy.GRES.UntypedSlices = allowed
		cluster.Nodes = slices.Clone(cluster.Nodes)
		for i := range cluster.Nodes {
			cluster.Nodes[i].GRES = gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "1g.10gb"}}}
		}
		c.Configure(t, cluster)
		_, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.GRES.PerNode = gpus(1) })
		var rejection *api.Error
		hinted := errors.As(err, &rejection) && strings.Contains(rejection.Hint, "--gres=gpu:1g.10gb:1")
		if allowed && err != nil || !allowed && !hinted {
			t.Errorf("untyped_slices = %v: got %#v", allowed, err)
		}
	}
}
