package steps

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnnounce_KeepsOrderWhenSrunIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st step
		var sent []string
		st.announce(func() {
			time.Sleep(time.Minute)
			sent = append(sent, "slow")
		})
		st.announce(func() { sent = append(sent, "fast") })
		st.awaitAnnouncements()
		if want := []string{"slow", "fast"}; !slices.Equal(sent, want) {
			t.Errorf("sent %q, want %q", sent, want)
		}
	})
}
