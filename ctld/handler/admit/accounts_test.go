package admit

import (
	"errors"
	"slices"
	"testing"

	"muster/api"
	"muster/job"
	"muster/state"
)

func TestSubmit_AccountAndQOS(t *testing.T) {
	c := newAccountingCore(t)
	if _, err := c.Sacctmgr(t, 0, "modify user alice set qos+=short"); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		uid          uint32
		account, qos string
		limit        job.Minutes
		want, err    string // expected account/QOS, or expected error
	}{
		{uid: 1000, want: "phys/normal"},
		{uid: 1001, want: "bio/normal"},
		{uid: 0, want: "root/normal"},
		{uid: 1000, account: "bio", err: "Invalid account or account/partition combination specified"},
		{uid: 1000, account: "nosuch", err: "Invalid account or account/partition combination specified"},
		{uid: 1000, qos: "nosuch", err: "Invalid qos specification"},
		{uid: 1000, qos: "high", err: "Invalid qos specification"},
		{uid: 1000, qos: "short", limit: 5, want: "phys/short"},
		{uid: 1000, qos: "short", limit: 6, err: "QOSMaxWallDurationPerJobLimit\n" + api.CodePolicy.Text()},
	} {
		id, err := c.Submit(t, tt.uid, func(j *api.SubmitJob) {
			j.Request.Account = tt.account
			j.Request.QOS = tt.qos
			j.Request.Timing.Limit = tt.limit
		})
		switch {
		case tt.err != "":
			if err == nil || err.(*api.Error).Text != tt.err {
				t.Errorf("%+v: got %v", tt, err)
			}
		case err != nil:
			t.Errorf("%+v: %v", tt, err)
		default:
			if j := c.Snapshot().Job(id); j.Account+"/"+j.QOS != tt.want {
				t.Errorf("%+v: got %s/%s", tt, j.Account, j.QOS)
			}
		}
	}
}

// With DenyOnLimit, TRES-minute and per-node limits reject a job at submit. Without it the job is
// accepted.
func TestSubmit_DenyOnLimit(t *testing.T) {
	for _, tt := range []struct{ set, want string }{
		{"grptresrunmins=cpu=100", ""},
		{"flags=denyonlimit grptresrunmins=cpu=100", "QOSGrpCPURunMinutesLimit"},
		{"flags=denyonlimit grpcpurunmins=100", "QOSGrpCPURunMinutesLimit"},
		{"flags=denyonlimit maxtresrunminspu=cpu=100", "MaxCpuRunMinsPerUser"},
		{"flags=denyonlimit maxtresrunminsperaccount=cpu=100", "MaxCpuRunMinsPerAccount"},
		{"flags=denyonlimit maxtrespn=cpu=7", "QOSMaxCpuPerNode"},
		{"flags=denyonlimit maxtrespernode=cpu=8 grptresrunmins=cpu=160", ""},
	} {
		t.Run(tt.set, func(t *testing.T) {
			c := newAccountingCore(t)
			for _, line := range []string{"modify user alice set qos+=high", "modify qos high set " + tt.set} {
				if _, err := c.Sacctmgr(t, 0, line); err != nil {
					t.Fatalf("%s: %v", line, err)
				}
			}
			_, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
				j.Request.QOS = "high"
				j.Request.Timing.Limit = 20
				j.Request.Size.Tasks = 8
				j.Request.Size.MinCPUs = 8
			})
			var rejection *api.Error
			errors.As(err, &rejection)
			switch {
			case (tt.want == "") != (err == nil):
				t.Errorf("got %v, want %q", err, tt.want)
			case err != nil && rejection.Text != tt.want+"\n"+api.CodePolicy.Text():
				t.Errorf("got %q (%s), want %s", rejection.Text, rejection.Hint, tt.want)
			}
		})
	}
}

// A job without a time limit gets the longest that the accounting limits allow, unless its
// partition has a default. Expected values come from Slurm 22.05.8.
func TestSubmit_DefaultTimeLimit(t *testing.T) {
	for _, tt := range []struct {
		set          string
		max, def     job.Minutes // partition MaxTime and DefaultTime
		asked, limit job.Minutes
	}{
		{set: "", limit: 0},
		{set: "qos high set maxwall=20", limit: 20},
		{set: "qos high set maxwall=20", def: 5, limit: 0},
		{set: "qos high set maxwall=20", max: 60, limit: 20},
		{set: "qos high set maxwall=90", max: 60, limit: 60},
		{set: "qos high set maxwall=20", asked: 7, limit: 7},
		{set: "qos high set grpwall=30", limit: 30},
		{set: "user alice set maxwall=15", limit: 15},
		{set: "account phys set maxwall=15", limit: 15},
		{set: "account phys set grpwall=15", limit: 0},
		{set: "qos high set maxtresmins=cpu=40", limit: 0},
		{set: "qos high set flags=denyonlimit maxtresmins=cpu=40", limit: 20},
	} {
		c := newAccountingCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Partitions = slices.Clone(cluster.Partitions)
		for i := range cluster.Partitions {
			cluster.Partitions[i].MaxTime, cluster.Partitions[i].DefaultTime = tt.max, tt.def
		}
		c.MustApply(t, &state.Configure{Cluster: cluster})
		for _, line := range []string{"modify user alice set qos+=high", "modify " + tt.set} {
			if line != "modify " {
				if _, err := c.Sacctmgr(t, 0, line); err != nil {
					t.Fatal(err)
				}
			}
		}
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.QOS = "high"
			j.Request.Timing.Limit = tt.asked
			j.Request.Size.Tasks = 2
			j.Request.Size.MinCPUs = 2
		})
		if err != nil {
			t.Errorf("%+v: %v", tt, err)
		} else if got := c.Snapshot().Job(id).Request.Timing.Limit; got != tt.limit {
			t.Errorf("%+v: got limit %d", tt, got)
		}
	}
}
