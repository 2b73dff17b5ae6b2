package groups

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/internal/nss"
	"muster/job"
	"muster/state"
	"muster/test/framework/nsstest"
	"muster/test/framework/statetest"
)

func TestUpdater_FollowsTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := statetest.NewCluster(t, 1, func(config *settings.Cluster) { config.Partitions[0].AllowGroups = []string{"gpu"} })
		ids := append(c.Submit(job.Request{}), c.Run(job.Request{}, 1, 1))
		owner := c.Snapshot().Job(ids[0]).Owner
		directory := new(nsstest.Directory)
		names := nss.NewResolver(directory, time.Now)
		defer names.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		env := &task.Env{Core: c, Clock: clock.System{}, Log: slog.New(slog.DiscardHandler), Commit: c.Commit}
		go (&Updater{Env: env, Names: names}).Run(ctx, func() {})

		gpu := nss.Group{GID: 5000, Name: "gpu"}
		for _, step := range []struct {
			name   string
			change func()
			want   []string
		}{
			{"member", func() { directory.SetUser(owner.UID, owner.User, gpu) }, []string{"gpu", owner.User}},
			{"outage", func() { directory.Fail(nss.ErrUnavailable) }, nil},
			{"back", func() { directory.Fail(nil) }, []string{"gpu", owner.User}},
			{"removed", func() { directory.SetUser(owner.UID, owner.User) }, []string{owner.User}},
		} {
			step.change()
			time.Sleep(nss.MembershipTTL + 2*interval)
			synctest.Wait()
			slices.Sort(step.want)
			for _, id := range ids {
				if got := c.Snapshot().Job(id).Owner.GroupNames; !slices.Equal(got, step.want) {
					t.Errorf("%s: job %d has the groups %v, want %v", step.name, id, got, step.want)
				}
			}
		}
	})
}

func TestUpdates_AreBoundedAndSkipCurrentJobs(t *testing.T) {
	names := []string{"gpu"}
	jobs := []*job.Job{{ID: 1, Owner: &job.Owner{GroupNames: names}}}
	for i := range job.ID(jobsPerCommand + 1) {
		jobs = append(jobs, &job.Job{ID: 2 + i, Owner: &job.Owner{}})
	}
	cmds := updates(0, names, jobs)
	if len(cmds) != 2 || cmds[0].(*state.SetGroups).Jobs[0] != 2 || len(cmds[1].(*state.SetGroups).Jobs) != 1 {
		t.Errorf("got %d commands, want two that leave out job 1", len(cmds))
	}
}

func TestUpdater_NewLeaderUpdatesBeforeJobsStart(t *testing.T) {
	c := statetest.NewCluster(t, 1, func(config *settings.Cluster) { config.Partitions[0].AllowGroups = []string{"gpu"} })
	id := c.Submit(job.Request{})[0]
	c.MustApply(&state.SetGroups{UID: c.Snapshot().Job(id).Owner.UID, Names: []string{"gpu"}, Jobs: []job.ID{id}})
	names := nss.NewResolver(new(nsstest.Directory), time.Now)
	defer names.Close()
	ctx, cancel := context.WithCancel(t.Context())
	env := &task.Env{Core: c, Clock: clock.System{}, Log: slog.New(slog.DiscardHandler), Commit: c.Commit}
	(&Updater{Env: env, Names: names}).Run(ctx, cancel)
	if got := c.Snapshot().Job(id).Owner.GroupNames; got != nil {
		t.Errorf("the job still has the groups %v", got)
	}
}
