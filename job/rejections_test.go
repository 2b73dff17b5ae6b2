package job

import "testing"

func TestRejections_BackOff(t *testing.T) {
	const now = 1000
	var r *Rejections
	for _, wantSeconds := range []Time{0, 0, 5, 10, 20, 40, 80, 160, 320, 600} {
		r = r.Next(now)
		if r.RetryAt != now+wantSeconds*1000 || r.AvoidUntil <= r.RetryAt {
			t.Errorf("got %+v, want a delay of %d s and a longer avoidance", r, wantSeconds)
		}
	}
	if r = (&Rejections{Count: 1000}).Next(now); r.RetryAt != now+maxRetryDelay {
		t.Errorf("got %+v, want the longest delay", r)
	}
}
