package steps

import (
	"strings"
	"testing"

	"muster/api"
)

// An event is a rank and one of i (initializes), f (finalizes), x (exits) and X (fails).
func TestPMIClients(t *testing.T) {
	for events, want := range map[string]struct{ terminates, stuck bool }{
		"0X":                {},
		"0i 1i 0X":          {terminates: true},
		"1i 0X 0i":          {terminates: true}, // the report is late
		"0i 1i 0f 0X":       {},
		"0i 1i 0f 0X 0i 0f": {}, // noded has restarted
		"0i 0f 0i 0X":       {terminates: true},
		"0i 1i 0x":          {},
		"0X 1i":             {stuck: true},
		"1i 0X 1f":          {},
		"1i 0X 1x":          {},
	} {
		var c pmiClients
		terminates := false
		for event := range strings.FieldsSeq(events) {
			switch rank, kind := uint32(event[0]-'0'), event[1]; kind {
			case 'i', 'f':
				c.update(&api.PMIClient{Rank: rank, Finalized: kind == 'f'})
			default:
				c.exit(rank, kind == 'X')
			}
			terminates = terminates || c.failedInside > 0
		}
		if terminates != want.terminates || c.isStuck() != want.stuck {
			t.Errorf("%s: terminates is %t and stuck is %t, want %+v", events, terminates, c.isStuck(), want)
		}
	}
}
