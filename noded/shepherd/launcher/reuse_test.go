package launcher

import (
	"os"
	"testing"

	"muster/noded/shepherd"
)

func TestReuseKey_OnlyTheSameUserAndDirectoriesShareNamespaces(t *testing.T) {
	source := t.TempDir()
	keyOf := func(edit func(*shepherd.Spec)) (reuseKey, bool) {
		s := &shepherd.Spec{UID: uint32(os.Getuid()), MountNamespace: shepherd.MountNamespace{
			ShowsOwn: true, HasOwnIPC: true, Mounts: []shepherd.Mount{{Target: "/tmp", Source: source}}}}
		edit(s)
		return reuseKeyOf(s)
	}
	first, _ := keyOf(func(*shepherd.Spec) {})
	if err := os.Rename(source, source+".next"); err != nil { // as noded does for the next attempt
		t.Fatal(err)
	}
	source += ".next"
	if key, isOwned := keyOf(func(*shepherd.Spec) {}); key == "" || key != first || !isOwned {
		t.Errorf("got %q and %t, want %q and true", key, isOwned, first)
	}
	for name, edit := range map[string]func(*shepherd.Spec){
		"another user":      func(s *shepherd.Spec) { s.UID++ },
		"another group":     func(s *shepherd.Spec) { s.GID++ },
		"another directory": func(s *shepherd.Spec) { s.MountNamespace.Mounts[0].Source = t.TempDir() },
		"a kept directory":  func(s *shepherd.Spec) { s.MountNamespace.Keep = []string{"/tmp/spool"} },
		"the node's IPC":    func(s *shepherd.Spec) { s.MountNamespace.HasOwnIPC = false },
	} {
		if key, _ := keyOf(edit); key == first {
			t.Errorf("a job with %s would get the namespaces", name)
		}
	}
}
