package admit

import (
	"errors"
	"slices"
	"testing"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
	"muster/state"
)

func TestAccountsAtSubmit(t *testing.T) {
	c := accountCore(t)
	if _, err := c.Manage(t, 0, "modify user alice set qos+=short"); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		uid          uint32
		account, qos string
		limit        job.Minutes
		want, err    string // account/QOS of the job, or the refusal
	}{
		{uid: 1000, want: "phys/normal"},
		{uid: 1001, want: "bio/normal"},
		{uid: 0, want: "root/normal"},
		{uid: 1000, account: "bio", err: "Invalid account or account/partition combination specified"},
		{uid: 1000, account: "nosuch", err: "Invalid account or account/partition combination specified"},
		{uid: 1000, qos: "nosuch", err: "Invalid qos specification"},
		{uid: 1000, qos: "high", err: "Invalid qos specification"},
		{uid: 1000, qos: "short", limit: 5, want: "phys/short"},
		{uid: 1000, qos: "short", limit: 6, err: "QOSMaxWallDurationPerJobLimit\n" + slurm.TextPolicy},
	} {
		id, err := c.Submit(t, x.uid, func(j *api.SubmitJob) {
			j.Request.Account = x.account
			j.Request.QOS = x.qos
			j.Request.Timing.Limit = x.limit
		})
		switch {
		case x.err != "":
			if err == nil || err.(*api.Error).Text != x.err {
				t.Errorf("%+v: got %v", x, err)
			}
		case err != nil:
			t.Errorf("%+v: %v", x, err)
		default:
			if j := c.Snapshot().Job(id); j.Account+"/"+j.QOS != x.want {
				t.Errorf("%+v: got %s/%s", x, j.Account, j.QOS)
			}
		}
	}
}

// With DenyOnLimit a job is refused at submit by a limit on minutes or for each node,
// and by the QOS of its partition; without it is taken.
func TestMoreLimitsAtSubmit(t *testing.T) {
	for _, x := range []struct{ set, want string }{
		{"grptresrunmins=cpu=100", ""},
		{"flags=denyonlimit grptresrunmins=cpu=100", "QOSGrpCPURunMinutesLimit"},
		{"flags=denyonlimit grpcpurunmins=100", "QOSGrpCPURunMinutesLimit"},
		{"flags=denyonlimit maxtresrunminspu=cpu=100", "MaxCpuRunMinsPerUser"},
		{"flags=denyonlimit maxtresrunminsperaccount=cpu=100", "MaxCpuRunMinsPerAccount"},
		{"flags=denyonlimit maxtrespn=cpu=7", "QOSMaxCpuPerNode"},
		{"flags=denyonlimit maxtrespernode=cpu=8 grptresrunmins=cpu=160", ""},
	} {
		t.Run(x.set, func(t *testing.T) {
			c := accountCore(t)
			for _, line := range []string{"modify user alice set qos+=high", "modify qos high set " + x.set} {
				if _, err := c.Manage(t, 0, line); err != nil {
					t.Fatalf("%s: %v", line, err)
				}
			}
			_, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
				j.Request.QOS = "high"
				j.Request.Timing.Limit = 20
				j.Request.Size.Tasks = 8
				j.Request.Size.MinCPUs = 8
			})
			var refused *api.Error
			errors.As(err, &refused)
			switch {
			case (x.want == "") != (err == nil):
				t.Errorf("got %v, want %q", err, x.want)
			case err != nil && refused.Text != x.want+"\n"+slurm.TextPolicy:
				t.Errorf("got %q (%s), want %s", refused.Text, refused.Hint, x.want)
			}
		})
	}
}

// A job that names no time limit gets the longest that limits on time allow, unless its
// partition has a default (Slurm 22.05.8 gave these).
func TestTimeLimitOfAJobThatNamesNone(t *testing.T) {
	for _, x := range []struct {
		set          string
		max, def     job.Minutes // of the partition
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
		c := accountCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Partitions = slices.Clone(cluster.Partitions)
		for i := range cluster.Partitions {
			cluster.Partitions[i].MaxTime, cluster.Partitions[i].DefaultTime = x.max, x.def
		}
		c.Must(t, &state.Configure{Cluster: cluster})
		for _, line := range []string{"modify user alice set qos+=high", "modify " + x.set} {
			if line != "modify " {
				if _, err := c.Manage(t, 0, line); err != nil {
					t.Fatal(err)
				}
			}
		}
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.QOS = "high"
			j.Request.Timing.Limit = x.asked
			j.Request.Size.Tasks = 2
			j.Request.Size.MinCPUs = 2
		})
		if err != nil {
			t.Errorf("%+v: %v", x, err)
		} else if got := c.Snapshot().Job(id).Request.Timing.Limit; got != x.limit {
			t.Errorf("%+v: the limit is %d", x, got)
		}
	}
}
