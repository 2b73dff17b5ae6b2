package settings

import (
	"testing"

	"muster/internal/wiretest"
)

func TestCodec(t *testing.T) {
	wiretest.RoundTrip(t, new(Cluster))
	wiretest.RoundTrip(t, new(Node))
	wiretest.RoundTrip(t, new(Launch))
}
