package partition

import (
	"testing"

	"muster/internal/wire"
	"muster/internal/wiretest"
	"muster/job"
)

func TestCodecs(t *testing.T) {
	for _, m := range []wire.Message{
		new(Policy), new(GRESPolicy), new(Priority), new(job.TRESWeight), new(Price), new(Node),
		new(Hardware), new(Partition), new(Reservation), new(License),
	} {
		wiretest.RoundTrip(t, m)
	}
}
