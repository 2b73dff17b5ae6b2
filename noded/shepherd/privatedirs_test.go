package shepherd

import (
	"strings"
	"testing"
)

func TestPathsIn(t *testing.T) {
	ns := &MountNamespace{Mounts: []Mount{{Target: "/tmp"}}}
	for text, want := range map[string]string{
		"--out=/tmp/a -I/tmp/b >/tmp/c":         "/tmp/a /tmp/b /tmp/c",
		`open("/tmp/a"); cat ${F:-/tmp/b}`:      "/tmp/a /tmp/b",
		"cp /tmp/a/$ID /tmp/b/*.pt":             "/tmp/a/ /tmp/b/",
		"/var/tmp/a ${HOME}/tmp/b ./tmp /tmpfs": "",
	} {
		if got := strings.Join(ns.PathsIn(text), " "); got != want {
			t.Errorf("%s names %q, want %q", text, got, want)
		}
	}
}
