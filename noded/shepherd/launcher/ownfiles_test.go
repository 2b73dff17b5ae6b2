package launcher

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/noded/shepherd"
)

func TestWishList_TakesEachPathOfAVariableOnce(t *testing.T) {
	l := &wishList{mounts: []shepherd.Mount{{Target: "/tmp"}, {Target: "/var/tmp"}}}
	l.addVariables([]byte("PATH=/bin:/tmp/a::/var/tmp/b\x00CACHE=FILE:/tmp/c,/tmp/a\x00OLDPWD=/tmp/old\x00TMPDIR=/tmp\x00A=tmp/d:/tmpfile"))
	if want := []wish{{0, "a", false}, {1, "b", false}, {0, "c", false}}; !slices.Equal(l.wishes, want) {
		t.Errorf("got %v, want %v", l.wishes, want)
	}
	for i := range 2 * maxWishes {
		l.add(fmt.Sprint("/tmp/", i), false)
	}
	if len(l.wishes) != maxWishes {
		t.Errorf("got %d wishes, want at most %d", len(l.wishes), maxWishes)
	}
}

func TestFindOwn_ShowsNothingThatOthersControl(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to create the files of other users")
	}
	setup := exec.Command("sh", "-ec", `umask 22; mkdir -p mine/sub roots/mine theirs/mine; mkdir -m 1777 open; ln -s mine link
		chown -h 1001 mine */mine link; chown 1002 theirs`)
	setup.Dir = t.TempDir()
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	hidden, err := os.Open(setup.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer hidden.Close()
	for w, want := range map[wish]string{
		{rest: "mine/sub"}: "mine", {rest: "roots/mine"}: "roots/mine", {rest: "roots"}: "roots", {rest: "open", mayBeOpen: true}: "open",
		{rest: "open"}: "", {rest: "theirs/mine"}: "", {rest: "link/sub"}: "",
	} {
		got := ""
		if found, err := findOwn(int(hidden.Fd()), w, 1001); err == nil {
			got = strings.Join(found.parts, "/")
			unix.Close(found.fd)
		}
		if got != want {
			t.Errorf("for %+v, the job sees %q, want %q", w, got, want)
		}
	}
}
