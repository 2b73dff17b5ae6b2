package partition

import "testing"

func TestParsePreemptMode(t *testing.T) {
	for word, want := range map[string]PreemptMode{"": PreemptUnset, "cluster": PreemptUnset, "Off": PreemptOff, "CANCEL": PreemptCancel, "requeue": PreemptRequeue,
		"suspend": PreemptSuspend, "Suspend,Gang": PreemptSuspend, "gang,suspend": PreemptSuspend} {
		if m, ok := ParsePreemptMode(word); !ok || m != want {
			t.Errorf("ParsePreemptMode(%q) = %v, %v", word, m, ok)
		}
	}
	for _, word := range []string{"gang", "gang,cancel", "x"} {
		if _, ok := ParsePreemptMode(word); ok {
			t.Errorf("ParsePreemptMode(%q) succeeded", word)
		}
	}
	for m := PreemptOff; m <= PreemptSuspend; m++ {
		if back, ok := ParsePreemptMode(m.String()); !ok || back != m {
			t.Errorf("%v does not round-trip", m)
		}
	}
}
