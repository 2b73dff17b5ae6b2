package shepherd

import "testing"

func TestExtension_Expiry(t *testing.T) {
	const lease, renewedAt = 20, 100
	var none Extension
	timely := none.Extended(400, renewedAt, 105)
	late := none.Extended(400, renewedAt, 120)
	endedAt := func(at int64) Extension { return Extension{Until: timely.Until, Lapsed: timely.Lapsed, EndedAt: at} }
	for _, c := range []struct {
		name      string
		extension Extension
		want      int64
	}{
		{"none", none, 120},
		{"in time", timely, 400},
		{"after the lease", late, 120},
		{"repeated", timely.Extended(450, renewedAt, 300), 450},
		{"repeated after its expiry", timely.Extended(450, renewedAt, 400), 120},
		{"repeated after a late one", late.Extended(450, renewedAt, 300), 120},
		{"ended", endedAt(200), 220},
		{"ended near its expiry", endedAt(390), 400},
		{"repeated just after its end", endedAt(200).Extended(500, renewedAt, 210), 500},
		{"repeated a lease after its end", endedAt(200).Extended(500, renewedAt, 220), 120},
	} {
		if got := c.extension.Expiry(lease, renewedAt); got != c.want {
			t.Errorf("%s: expires at %d, want %d", c.name, got, c.want)
		}
	}
}
