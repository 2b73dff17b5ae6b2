package selftest

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestResolution_NamesWhatKeepsRanksApart(t *testing.T) {
	for _, tt := range []struct{ node, host, peer, want string }{
		{"10.0.0.1", "10.0.0.1", "10.0.0.2", "<nil>"},
		{"10.0.0.1", "127.0.1.1", "10.0.0.2", `give the line "127.0.1.1 lynx" its network address`},
		{"10.0.0.1", "10.0.0.1", "127.0.1.1", "resolve n2 to 127.0.1.1"},
		{"10.0.0.1", "", "10.0.0.2", "cannot resolve lynx"},
		{"10.0.0.1", "10.0.0.1", "", "cannot resolve n2"},
	} {
		r := resolution{Node: "n1", Host: "lynx", LoopbackLine: "127.0.1.1 lynx", Addresses: map[string]netip.Addr{}}
		for name, address := range map[string]string{"n1": tt.node, "lynx": tt.host, "n2": tt.peer} {
			if address != "" {
				r.Addresses[name] = netip.MustParseAddr(address)
			}
		}
		if got := fmt.Sprint(r.judge("n2")); !strings.Contains(got, tt.want) {
			t.Errorf("%v: got %s, want %s", r.Addresses, got, tt.want)
		}
	}
}
