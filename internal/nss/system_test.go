package nss

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSystem_FindsLocalEntries(t *testing.T) {
	for _, key := range []string{"0", "root"} {
		if u, err := (System{}).User(t.Context(), key); err != nil || u.Name != "root" || u.UID != 0 || u.Home == "" {
			t.Errorf("user %s: got %+v, %v", key, u, err)
		}
		if g, err := (System{}).Group(t.Context(), key); err != nil || g != (Group{Name: "root"}) {
			t.Errorf("group %s: got %+v, %v", key, g, err)
		}
	}
	for _, name := range []string{"0", "3999999999", "no-such-user", "--help", "", "root:x"} {
		if u, err := (System{}).UserByName(t.Context(), name); !errors.Is(err, ErrUnknown) {
			t.Errorf("user %q: got %+v, %v, want ErrUnknown", name, u, err)
		}
	}
	users, err := System{}.Users(t.Context(), []string{"root", "no-such-user", "", "-x"})
	if err != nil || len(users) != 1 || users["root"].Name != "root" {
		t.Errorf("got %v, %v, want only root", users, err)
	}
}

func TestSystem_WorksWithoutGetent(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if gids, err := (System{}).GroupIDs(t.Context(), User{Name: "root"}); err != nil || !slices.Contains(gids, 0) {
		t.Errorf("got the groups %v, %v", gids, err)
	}
}

// fakeGetent replaces getent with a script, and returns a directory that the script knows as $dir.
func fakeGetent(t *testing.T, script string) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte("#!/bin/sh\ndir="+dir+"\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

func TestSystem_NameOfDigitsPrecedesUID(t *testing.T) {
	dir := fakeGetent(t, `shift; for key; do case $key in
		72001) echo other:x:72001:1:::;;
		72002) echo 72001:x:72002:1:::;;
		72003) echo 202312345678:x:72003:1:::;;
		*) exit 2;; esac; done`)
	const id = "#!/bin/sh\ncase $2 in 72001|72002) echo 72002;; 202312345678) echo 72003;; 72009) kill $$;; *) exit 1;; esac"
	if err := os.WriteFile(filepath.Join(dir, "id"), []byte(id), 0o755); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]uint32{"72001": 72002, "72002": 72002, "202312345678": 72003} {
		if u, err := (System{}).User(t.Context(), key); err != nil || u.UID != want {
			t.Errorf("user %s: got %+v, %v, want UID %d", key, u, err, want)
		}
	}
	for name, want := range map[string]error{"72001": nil, "72002": ErrUnknown, "72008": ErrUnknown, "72009": ErrUnavailable} {
		if _, err := (System{}).UserByName(t.Context(), name); !errors.Is(err, want) {
			t.Errorf("name %s: got %v, want %v", name, err, want)
		}
	}
	if u, err := (System{}).UserByID(t.Context(), 72001); err != nil || u.Name != "other" {
		t.Errorf("UID 72001: got %+v, %v", u, err)
	}
	if users, err := (System{}).Users(t.Context(), []string{"72001", "202312345678"}); err != nil || len(users) != 2 {
		t.Errorf("got %v, %v, want both users", users, err)
	}
}

func TestSystem_FailureIsNeitherUnknownNorEmpty(t *testing.T) {
	for _, script := range []string{"exit 1", "kill -SEGV $$", "echo garbage", "seq 500000"} {
		fakeGetent(t, script)
		if u, err := (System{}).User(t.Context(), "remote"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("%s: got the user %+v, %v", script, u, err)
		}
		if gids, err := (System{}).GroupIDs(t.Context(), User{Name: "remote"}); !errors.Is(err, ErrUnavailable) {
			t.Errorf("%s: got the groups %v, %v", script, gids, err)
		}
	}
}

func TestSystem_ReadsOnlyTheNameOfAHugeGroup(t *testing.T) {
	fakeGetent(t, "printf all:x:70000:; seq -s, 500000")
	if g, err := (System{}).GroupByID(t.Context(), 70000); err != nil || g.Name != "all" {
		t.Errorf("got %+v, %v", g, err)
	}
}

func TestSystem_ChildOfGetentKeepsOutputOpen(t *testing.T) {
	const leaveChild = "sleep 600 &\necho $! >$dir/child\n"
	dir := fakeGetent(t, leaveChild+"echo 'remote:x:70000:70001:R. User,Room 1:/h:/bin/sh'")
	want := User{UID: 70000, GID: 70001, Name: "remote", FullName: "R. User", Home: "/h", Shell: "/bin/sh"}
	if got, err := (System{}).UserByID(t.Context(), 70000); err != nil || got != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	kill(t, filepath.Join(dir, "child"))

	dir = fakeGetent(t, leaveChild+"wait")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := (System{}).UserByID(ctx, 70000); !errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
	kill(t, filepath.Join(dir, "child"))
}

func TestCheckDaemons_NeedsOnlyConfiguredSources(t *testing.T) {
	t.Chdir(t.TempDir())
	const root = "." // keeps the path of the socket short
	create := func(name, text string) {
		t.Helper()
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(state string, want error) {
		t.Helper()
		if err := CheckDaemons(root); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", state, err, want)
		}
	}
	create("etc/nsswitch.conf", "passwd: files sss # ldap\nhosts: winbind\n")
	create("etc/nslcd.conf", "")
	create("etc/samba/smb.conf", "")
	expect("listed but never set up", nil)
	create("etc/sssd/sssd.conf", "")
	create("var/lib/sss/pipes/other", "")
	expect("not started", ErrUnavailable)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(root, "var/lib/sss/pipes/nss")})
	if err != nil {
		t.Fatal(err)
	}
	expect("running", nil)
	listener.SetUnlinkOnClose(false)
	listener.Close()
	expect("crashed", ErrUnavailable)
}

// moduleVariable is set in the subprocess in which the NSS module is configured.
const moduleVariable = "NSS_TEST_MODULE"

// The user is known only to the extrausers NSS module, which is configured in a private mount
// namespace.
func TestUserOfAnotherModule(t *testing.T) {
	if os.Getenv(moduleVariable) != "" {
		u, err := System{}.UserByID(t.Context(), 61234)
		want := User{UID: 61234, GID: 61235, Name: "extra", Home: "/home/extra", Shell: "/bin/sh"}
		if err != nil || u != want {
			t.Errorf("got %+v, %v, want %+v", u, err, want)
		}
		if gids, err := (System{}).GroupIDs(t.Context(), u); err != nil || !slices.Equal(gids, []uint32{61235, 61236}) {
			t.Errorf("got the groups %v, %v", gids, err)
		}
		if u, err := (System{}).User(t.Context(), "61234"); err != nil || u.UID != 61237 {
			t.Errorf("a name that is another user's UID: got %+v, %v", u, err)
		}
		if u, err := (System{}).UserByID(t.Context(), 0); err != nil || u.Name != "root" {
			t.Errorf("a user of the files: got %+v, %v", u, err)
		}
		return
	}
	if os.Getuid() != 0 {
		t.Skip("needs root to create a mount namespace")
	}
	const files = "/var/lib/extrausers"
	if _, err := os.Stat(files); err != nil {
		t.Skipf("needs the package libnss-extrausers: %v", err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"nsswitch.conf": "passwd: files extrausers\ngroup: files extrausers\n",
		"passwd":        "extra:x:61234:61235::/home/extra:/bin/sh\n61234:x:61237:61235::/:/bin/sh\n",
		"group":         "extras:x:61235:\nmore:x:61236:extra\n",
		"shadow":        "",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if u, err := (System{}).UserByID(t.Context(), 61234); !errors.Is(err, ErrUnknown) {
		t.Fatalf("the host knows uid 61234 already: %+v, %v", u, err)
	}
	cmd := exec.Command("unshare", "--mount", "--propagation", "private", "sh", "-c",
		`mount --bind "$1/nsswitch.conf" /etc/nsswitch.conf && mount --bind "$1" `+files+` && exec "$0" -test.v -test.run '^TestUserOfAnotherModule$'`,
		os.Args[0], dir)
	cmd.Env = append(os.Environ(), moduleVariable+"=1")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: TestUserOfAnotherModule") {
		t.Errorf("%v\n%s", err, out)
	}
}
