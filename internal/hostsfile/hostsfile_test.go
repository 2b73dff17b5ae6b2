package hostsfile

import (
	"net/netip"
	"testing"
)

func TestCorrect(t *testing.T) {
	const local = "127.0.0.1 localhost\n"
	for _, tt := range []struct{ name, node, host, text, line, want string }{
		{"Debian", "n1", "n1", local + "127.0.1.1\tn1\n10.0.0.2 n2", "127.0.1.1 n1", "10.0.0.1 n1\n" + local + "10.0.0.2 n2"},
		{"a domain", "n1", "n1", "127.0.1.1 n1.lab n1 # own\n", "127.0.1.1 n1.lab n1 # own", "10.0.0.1 n1\n10.0.0.1 n1.lab\n"},
		{"beside localhost", "n1", "N1", "127.0.0.1 localhost N1\n::1 n1 localhost\n", "127.0.0.1 localhost N1", "10.0.0.1 n1 N1\n" + local + "::1 localhost\n"},
		{"a second line", "n1", "n1", "127.0.1.1 n1\n10.9.0.1 n1\n", "127.0.1.1 n1", "10.9.0.1 n1\n10.9.0.1 n1\n"},
		{"a renamed host", "n1", "lynx", "127.0.1.1 lynx\n", "127.0.1.1 lynx", "10.0.0.1 n1 lynx\n"},
		{name: "already correct", node: "n1", host: "n1", text: local + "10.0.0.1 n1\n#127.0.1.1 n1\n127.0.1.1 n10\n"},
		{name: "a host without a name", node: "n1", host: "localhost.localdomain", text: local},
	} {
		if got := LoopbackLine(tt.text, tt.node, tt.host); got != tt.line {
			t.Errorf("%s: got the line %q, want %q", tt.name, got, tt.line)
		}
		if got := Correct(tt.text, netip.MustParseAddr("10.0.0.1"), tt.node, tt.host); tt.line != "" && got != tt.want {
			t.Errorf("%s: got\n%swant\n%s", tt.name, got, tt.want)
		}
	}
}
