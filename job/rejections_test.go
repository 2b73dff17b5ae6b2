package job

import "testing"

func TestRejections_BackOffWithTheOutage(t *testing.T) {
	const start, second = 1_000_000, 1000
	var r *Rejections
	for now := Time(start); now < start+3600*second; now = r.AvoidUntil {
		r = r.Next(now, 1)
		wait := r.AvoidUntil - now
		if r.RetryAt != now || wait < 10*second || wait > max(10*second, (now-start)/2) || wait > 600*second {
			t.Fatalf("after %d s: got %+v", (now-start)/second, r)
		}
	}
	if r.Count > 30 {
		t.Errorf("%d tries in an hour", r.Count)
	}
}

func TestRejections_WaitOnlyIfManyNodesReject(t *testing.T) {
	const now = 1_000_000
	first := new(Rejections).Next(now, quickRetries)
	if first.RetryAt != now {
		t.Errorf("got %+v, want a retry at once", first)
	}
	const later = now + 86_400_000 // spent in the queue
	if r := first.Next(later, quickRetries+1); r.RetryAt != later+2*minBackoff || r.AvoidUntil <= r.RetryAt {
		t.Errorf("got %+v, want a short wait, and then time to find another node", r)
	}
}
