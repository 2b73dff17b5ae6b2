package steps

import (
	"testing"

	"muster/api"
)

func TestQuota_LeavesRoomForOtherJobsAndUsers(t *testing.T) {
	q := newQuota("tasks", 1600)
	cases := []struct {
		grant api.Grant
		limit int64
	}{
		{api.Grant{UID: 1, Job: 1}, 900},
		{api.Grant{UID: 1, Job: 2}, 225},
		{api.Grant{UID: 2, Job: 3}, 267},
	}
	for _, c := range cases {
		if q.acquire(&c.grant, c.limit) != nil || q.acquire(&c.grant, 1) == nil {
			t.Errorf("the limit of job %d is not %d", c.grant.Job, c.limit)
		}
	}
	for _, c := range cases {
		q.release(&c.grant, c.limit)
	}
	if q.total != 0 || len(q.byUser) != 0 || len(q.byJob) != 0 {
		t.Errorf("left after the release: %d, %v, %v", q.total, q.byUser, q.byJob)
	}
}
