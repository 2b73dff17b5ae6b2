package x11

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindDisplay(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	var file []byte
	for _, e := range []authEntry{
		{familyWild, "", "10", authProtocol, "wild"},
		{familyLocal, "another-" + host, "10", authProtocol, "another host"},
		{familyLocal, host, "10", "XDM-AUTHORIZATION-1", "another protocol"},
		{familyLocal, host, "10", authProtocol, "local"},
		{familyIPv4, "\xc0\x00\x02\x01", "", authProtocol, "remote"},
	} {
		file = e.appendTo(file)
	}
	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, ".Xauthority"), append(file, 1, 0, 0, 9, 'x'), 0o600); err != nil {
		t.Fatal(err)
	}
	for display, want := range map[string]string{
		"localhost:10.0": "local",
		"[::1]:10":       "local",
		"192.0.2.1:3":    "remote",
		"192.0.2.2:10":   "wild",
		"localhost:11":   "x11_get_xauth: Could not retrieve magic cookie.",
		"":               "No DISPLAY variable set",
		"localhost":      "Error parsing DISPLAY",
		":32000.0":       "Cannot stat() local X11 socket `/tmp/.X11-unix/X32000`",
	} {
		vars := map[string]string{"DISPLAY": display, "HOME": home}
		d, err := FindDisplay(func(name string) string { return vars[name] })
		switch {
		case err != nil && !strings.HasPrefix(err.Error(), want):
			t.Errorf("DISPLAY=%s: got error %q, want %q", display, err, want)
		case err == nil && string(d.cookie) != want:
			t.Errorf("DISPLAY=%s: got cookie %q, want %q", display, d.cookie, want)
		}
	}
}
