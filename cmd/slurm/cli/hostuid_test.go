package cli

import "testing"

func TestRemappedUID(t *testing.T) {
	for _, tc := range []struct {
		name, uidMap, jobUID string
		want                 uint32
	}{
		{"container", "         0       1000          1\n", "1000", 1000},
		{"root on the host", "0 0 4294967295\n", "1000", 0},
		{"cluster in a user namespace", "0 1000 1\n", "0", 0},
		{"no map", "", "1000", 0},
	} {
		if got := remappedUID(tc.uidMap, tc.jobUID); got != tc.want {
			t.Errorf("%s: got %d, want %d", tc.name, got, tc.want)
		}
	}
}
