package settings

import (
	"testing"

	"muster/internal/wiretest"
)

func TestCodec(t *testing.T) { wiretest.RoundTrip(t, new(Cluster)) }
