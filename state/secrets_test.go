package state

import (
	"testing"
	"time"

	"muster/job"
)

func TestSecret_DoesNotDisplaceHostThatIsStarting(t *testing.T) {
	trust := &Trust{Hosts: []JoinedHost{{Certificate: job.Credential{Role: "login", Name: "login1", Issued: 1000}, Address: "10.0.0.1"}}}
	for _, tc := range []struct {
		address string
		age     time.Duration
		want    Code
	}{{"10.0.0.1", 0, OK}, {"10.0.0.2", 0, InUse}, {"10.0.0.2", firstStartTime, OK}} {
		s := new(Snapshot)
		s.now = job.Time(1000).Add(tc.age)
		if got := s.checkSecretUse(trust, "login", &TokenUse{Name: "login1", Address: tc.address}); got.Code != tc.want {
			t.Errorf("from %s after %s: got %+v, want %v", tc.address, tc.age, got, tc.want)
		}
	}
}
