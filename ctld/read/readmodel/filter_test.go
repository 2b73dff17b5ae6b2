package readmodel

import (
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
)

func TestFilter_NumberIsNameOrUID(t *testing.T) {
	j := &job.Job{Owner: &job.Owner{UID: 72002, User: "20231234"}, Request: &job.Request{}}
	for user, want := range map[string]bool{"20231234": true, "72002": true, "72003": false} {
		if got := NewFilter(&api.JobQuery{Users: []string{user}}, service.Visibility{}).Match(j); got != want {
			t.Errorf("user %s: got %v, want %v", user, got, want)
		}
	}
}
