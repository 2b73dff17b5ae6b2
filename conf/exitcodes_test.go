package conf

import (
	"fmt"
	"testing"
)

func TestExitCodes(t *testing.T) {
	for _, c := range []struct {
		raw  any
		want string // empty if invalid
	}{
		{int64(99), "[99]"}, {"18, 1-3,2", "[1 2 3 18]"}, {[]any{int64(85), "254-255"}, "[85 254 255]"}, {"", "[]"},
		{int64(0), ""}, {int64(256), ""}, {"3-1", ""}, {"1,", ""}, {true, ""},
	} {
		got := ""
		if list, err := parseExitCodes(c.raw); err == nil {
			got = fmt.Sprint(list)
		}
		if got != c.want {
			t.Errorf("%v: got %q, want %q", c.raw, got, c.want)
		}
	}
}
