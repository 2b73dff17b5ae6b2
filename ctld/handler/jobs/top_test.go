package jobs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/ctld/service"
	"muster/job"
	"muster/test/framework/handlertest"
)

// Jobs 2, 4 and 5 belong to user 1000, and jobs 1 and 3 to another user.
func TestTop_ReordersOneUsersJobs(t *testing.T) {
	const file = "[[node]]\nnames = \"n1\"\ncpus = 2\nmemory = 100\n[[partition]]\nname = \"main\"\n[priority]\n"
	for _, tt := range []struct {
		conf       string
		niceStep   int32
		uid        uint32
		jobs, want string
	}{
		{"multifactor = false", 0, 0, "5", "[1 5 3 2 4]"},
		{"multifactor = false", 0, 0, "5,3,4", "[3 5 1 4 2]"},
		{"job_size = 1000\nuser_top = true", 10, 1000, "5,4", "[1 5 3 4 2]"},
		{"multifactor = false\nuser_top = true", 0, 1000, "5", "[1 3 5 2 4]"}, // a user cannot raise job 5
		{"job_size = 1000", 220, 0, "5", "[1 5 3 2 4]"},                       // its nice value outweighs all factors
		{"job_size = 1000", 0, 0, "5", "[1 3 5 2 4]"},
		{"job_size = 1000", 0, 1000, "5", api.CodeDenied.Text()},
		{"user_top = true", 0, 1000, "5,3", api.CodeDenied.Text()},
		{"", 0, 0, "5", textLowestPriority},
		{"", 0, 0, "9", api.CodeNoSuchJob.Text()},
	} {
		c := handlertest.NewFromConfig(t, file+tt.conf, Methods(), admit.Methods())
		for i, uid := range []uint32{1001, 1000, 1001, 1000, 1000} {
			if _, err := c.Submit(t, uid, func(j *api.SubmitJob) { j.Request.Nice = int32(i) * tt.niceStep }); err != nil {
				t.Fatal(err)
			}
		}
		var reply api.ChangeReply
		if err := c.Call(t, tt.uid, api.MethodControlJob, &api.ControlRequest{Verb: "top", Jobs: strings.Split(tt.jobs, ",")}, &reply); err != nil {
			t.Fatal(err)
		}
		order := []job.ID{1, 2, 3, 4, 5}
		snap := c.Snapshot()
		slices.SortStableFunc(order, func(a, b job.ID) int { return cmp.Compare(snap.Job(b).Priority, snap.Job(a).Priority) })
		got := fmt.Sprint(order)
		if len(reply.Failures) > 0 {
			got = reply.Failures[0].Text
		}
		if got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
		for j := range snap.PendingJobs() {
			if tt.uid != 0 && j.Request.Nice < 0 {
				t.Errorf("%+v: job %d has the nice value %d", tt, j.ID, j.Request.Nice)
			}
			if r := service.NewRanker(snap); r != nil && r.Rank(j, c.Now()).Priority != j.Priority {
				t.Errorf("%+v: the next calculation changes the priority of job %d", tt, j.ID)
			}
		}
	}
}
