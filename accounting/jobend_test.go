package accounting

import (
	"testing"

	"muster/internal/wire"
	"muster/job"
)

func TestDecodeJobEnd(t *testing.T) {
	j := &job.Job{ID: 7, Owner: &job.Owner{User: "ann"}, Request: &job.Request{Name: "x"}, Times: job.Times{Submit: 1, Eligible: 2, Start: 3, End: 4, Resized: 5}}
	for _, c := range []struct {
		of   Record
		want job.Time
	}{{Record{Job: j}, 4}, {Record{Event: &Event{Kind: NodeDown, Name: "n1", From: 5, To: 9}}, 0}, {Record{UsageOnly: j}, 0}, {Record{PurgedEnd: 8}, 0}} {
		if got, err := DecodeJobEnd(wire.Encode(nil, &c.of)); got != c.want || err != nil {
			t.Errorf("%+v: got %d, want %d (%v)", c.of, got, c.want, err)
		}
	}
}
