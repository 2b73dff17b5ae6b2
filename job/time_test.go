package job

import "testing"

func TestMinutes_DurationDoesNotOverflow(t *testing.T) {
	for _, m := range []Minutes{MaxMinutes + 1, 307445735, Unlimited} {
		if got := m.Duration(); got <= MaxMinutes.Duration() {
			t.Errorf("%d minutes are %v", m, got)
		}
	}
}
