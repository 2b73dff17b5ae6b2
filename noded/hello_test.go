package noded

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/internal/version"
)

// The hello must agree with uname(1) and with later hellos.
func TestHello_DescribesMachine(t *testing.T) {
	t.Parallel()
	uname := func(option string) string {
		out, err := exec.Command("uname", option).Output()
		if err != nil {
			t.Skipf("needs uname: %v", err)
		}
		return strings.TrimSpace(string(out))
	}
	before := time.Now()
	s := newTestNode(t)
	h := s.hello
	if want := uname("-srv"); h.Os != want {
		t.Errorf("system %q, want %q", h.Os, want)
	}
	if want := uname("-m"); h.Arch != want {
		t.Errorf("machine %q, want %q", h.Arch, want)
	}
	if h.Build.Release != version.Number {
		t.Errorf("version %q, want %q", h.Build.Release, version.Number)
	}
	if at := time.UnixMilli(h.StartedMs); at.Before(before.Truncate(time.Millisecond)) || at.After(time.Now()) {
		t.Errorf("started %v, want after %v", at, before)
	}
	if at := time.UnixMilli(h.BootTimeMs); at.After(before) {
		t.Errorf("booted %v, after the start of this test", at)
	}
	s.node.link.Reconnect()
	s.waitFor("another hello", func() bool { return s.hellos > 1 })
	if s.hello.BootTimeMs != h.BootTimeMs || s.hello.StartedMs != h.StartedMs {
		t.Errorf("booted %d, then %d; started %d, then %d", h.BootTimeMs, s.hello.BootTimeMs, h.StartedMs, s.hello.StartedMs)
	}
}

func TestHello_DeclaredCPUsHaveNoCpuset(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "declare.json")
	if err := os.WriteFile(file, []byte(`{"cores_per_socket": 999}`), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newTestNode(t, func(c *Config) { c.InventoryFile = file })
	s.waitFor("hello that mentions the missing cpuset", func() bool { return strings.Contains(s.hello.GetOs(), "no cpuset") })
}
