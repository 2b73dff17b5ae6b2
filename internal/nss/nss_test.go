package nss

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// fakeTime is a manually advanced clock.
type fakeTime struct{ ns atomic.Int64 }

func (f *fakeTime) now() time.Time { return time.Unix(1e9, f.ns.Load()) }

func (f *fakeTime) advance(d time.Duration) { f.ns.Add(int64(d)) }

// fakeService is a name service whose replies the test controls.
type fakeService struct {
	lookups chan uint32
	answer  chan answer
}

type answer struct {
	user User
	err  error
}

func (s *fakeService) lookup(ctx context.Context, uid uint32) (User, error) {
	s.lookups <- uid
	select {
	case a := <-s.answer:
		return a.user, a.err
	case <-ctx.Done():
		return User{}, ctx.Err()
	}
}

func start(t *testing.T, wait time.Duration) (*Resolver, *fakeService, *fakeTime) {
	s := &fakeService{lookups: make(chan uint32, 100), answer: make(chan answer, 100)}
	clock := &fakeTime{}
	r := newResolver(s.lookup, wait, clock.now)
	t.Cleanup(r.Close)
	return r, s, clock
}

func TestUser_Caching(t *testing.T) {
	r, s, clock := start(t, time.Minute)
	ctx := context.Background()
	check := func(step, want string, lookups int) {
		t.Helper()
		u, err := r.User(ctx, 7)
		if err != nil || u.Name != want {
			t.Errorf("%s: got %q, %v, want %q", step, u.Name, err, want)
		}
		for range lookups {
			<-s.lookups
		}
		if n := len(s.lookups); n != 0 {
			t.Errorf("%s: %d unexpected lookups", step, n)
		}
	}
	s.answer <- answer{user: User{UID: 7, Name: "ann"}}
	check("first", "ann", 1)
	clock.advance(4 * time.Minute)
	check("fresh", "ann", 0)
	clock.advance(2 * time.Minute)
	check("expired, served during the refresh", "ann", 1)
	s.answer <- answer{user: User{UID: 7, Name: "eve"}}
	r.waitIdle()
	check("new", "eve", 0)
	clock.advance(6 * time.Minute)
	check("old again", "eve", 1)
	s.answer <- answer{err: errors.New("broken")}
	r.waitIdle()
	check("a failure does not replace an answer", "eve", 1)
}

// waitIdle waits until no lookup is in flight.
func (r *Resolver) waitIdle() { r.done.Wait() }

func TestUser_UnknownExpiresSoon(t *testing.T) {
	r, s, clock := start(t, time.Minute)
	s.answer <- answer{err: ErrUnknown}
	for range 2 {
		if _, err := r.User(context.Background(), 9); !errors.Is(err, ErrUnknown) {
			t.Fatalf("got %v, want ErrUnknown", err)
		}
	}
	clock.advance(31 * time.Second)
	s.answer <- answer{user: User{UID: 9, Name: "new"}}
	if u, err := r.User(context.Background(), 9); err != nil || u.Name != "new" {
		t.Errorf("after half a minute: got %v, %v", u, err)
	}
}

func TestUser_RecoversFromHang(t *testing.T) {
	r, s, _ := start(t, 30*time.Millisecond)
	if _, err := r.User(context.Background(), 1); !errors.Is(err, ErrTimeout) {
		t.Fatalf("got %v, want ErrSlow", err)
	}
	<-s.lookups
	done := make(chan error, 1)
	go func() {
		_, err := r.User(context.Background(), 2)
		done <- err
	}()
	<-s.lookups
	s.answer <- answer{user: User{Name: "x"}} // either lookup may receive it
	s.answer <- answer{user: User{Name: "x"}}
	<-done
	r.waitIdle()
	for _, uid := range []uint32{1, 2} {
		if u, err := r.User(context.Background(), uid); err != nil || u.Name != "x" {
			t.Errorf("uid %d, after the service came back: got %v, %v", uid, u, err)
		}
	}
}

func TestUser_ContextCanceled(t *testing.T) {
	r, _, _ := start(t, time.Hour)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := r.User(ctx, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	r := newResolver(func(_ context.Context, uid uint32) (User, error) { return User{UID: uid}, nil }, time.Minute, time.Now)
	defer r.Close()
	for uid := range uint32(maxCachedUsers + 100) {
		r.mu.Lock()
		r.evictIfFull()
		r.entries[uid] = &entry{at: time.Now()}
		r.mu.Unlock()
	}
	if _, err := r.User(context.Background(), 1<<30); err != nil {
		t.Fatal(err)
	}
	if n := len(r.entries); n > maxCachedUsers {
		t.Errorf("%d users are cached, want at most %d", n, maxCachedUsers)
	}
}

func TestRealNameService(t *testing.T) {
	u, err := resolveUID(context.Background(), 0)
	if err != nil || u.Name != "root" || u.Group != "root" || u.UID != 0 || u.Home == "" {
		t.Errorf("uid 0: got %+v, %v", u, err)
	}
	if _, err := resolveUID(context.Background(), 3999999999); !errors.Is(err, ErrUnknown) {
		t.Errorf("unknown uid: got %v, want ErrUnknown", err)
	}
	u, err = lookupUser(context.Background(), 0, readFromFile)
	if err != nil || u.Name != "root" || u.Group != "root" {
		t.Errorf("from the files: got %+v, %v", u, err)
	}
}

// The fake getent never replies, and its child keeps the output pipe open.
func TestGetent_Timeout(t *testing.T) {
	dir := t.TempDir()
	script := "#!/bin/sh\nsleep 600 &\necho $! >" + filepath.Join(dir, "child") + "\nwait\n"
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if _, err := resolveUID(ctx, 0); !errors.Is(err, ErrTimeout) {
		t.Errorf("got %v, want ErrSlow", err)
	}
	kill(t, filepath.Join(dir, "child"))
}

// The fake getent succeeds, but its child keeps the output pipe open.
func TestGetent_LeavesChild(t *testing.T) {
	dir := t.TempDir()
	script := "#!/bin/sh\nsleep 600 &\necho $! >" + filepath.Join(dir, "child") + "\necho entry\n"
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if got, err := getentAll(t.Context(), "passwd", "0"); err != nil || got != "entry\n" {
		t.Errorf("got %q, %v, want the entry", got, err)
	}
	kill(t, filepath.Join(dir, "child"))
}

// moduleVariable is set in the subprocess in which the NSS module is configured.
const moduleVariable = "NSS_TEST_MODULE"

// The user is known only to the extrausers NSS module, which is configured in a private mount
// namespace.
func TestUserOfAnotherModule(t *testing.T) {
	if os.Getenv(moduleVariable) != "" {
		u, err := resolveUID(context.Background(), 61234)
		want := User{UID: 61234, GID: 61235, Name: "extra", Group: "extras", Home: "/home/extra", Shell: "/bin/sh", Groups: []string{"extras"}}
		if err != nil || !reflect.DeepEqual(u, want) {
			t.Errorf("got %+v, %v, want %+v", u, err, want)
		}
		if u, err := resolveUID(context.Background(), 0); err != nil || u.Name != "root" {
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
		"passwd":        "extra:x:61234:61235::/home/extra:/bin/sh\n",
		"group":         "extras:x:61235:\n",
		"shadow":        "",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if u, err := resolveUID(context.Background(), 61234); !errors.Is(err, ErrUnknown) {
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

// getent takes 30 s for one user. Lookups of that user time out quickly, and other users are
// unaffected.
func TestUser_SlowLookupIsIsolated(t *testing.T) {
	real, err := exec.LookPath("getent")
	if err != nil {
		t.Skip("needs getent (package libc-bin)")
	}
	dir := t.TempDir()
	script := "#!/bin/sh\n[ \"$2\" = 4000 ] && exec sleep 30\nexec " + real + " \"$@\"\n"
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	r := newResolver(resolveUID, 500*time.Millisecond, time.Now)
	defer r.Close() // cancels the lookup and kills getent
	slow := make(chan error, maxConcurrentLookups)
	for range maxConcurrentLookups { // all share one lookup
		go func() {
			_, err := r.User(context.Background(), 4000)
			slow <- err
		}()
	}
	if u, err := r.User(context.Background(), 0); err != nil || u.Name != "root" {
		t.Errorf("another user meanwhile: %+v, %v", u, err)
	}
	for range maxConcurrentLookups {
		if err := <-slow; !errors.Is(err, ErrTimeout) || !strings.Contains(err.Error(), "uid 4000") {
			t.Errorf("the slow one: %v", err)
		}
	}
}

func TestParseUser(t *testing.T) {
	for line, ok := range map[string]bool{
		"ann:x:7:8:Ann:/home/ann:/bin/sh": true,
		"ann:x:7:8::/home/ann:":           true,
		"":                                false,
		"ann:x:7:8:/home/ann":             false,
		":x:7:8:::":                       false,
		"ann:x:-7:8:::":                   false,
		"ann:x:7:4294967296:::":           false,
	} {
		if _, err := parseUser(line); (err == nil) != ok {
			t.Errorf("%q: %v", line, err)
		}
	}
	wrong := func(context.Context, string, string) (string, error) { return "ann:x:8:8:::", nil }
	if _, err := lookupUser(context.Background(), 7, wrong); !errors.Is(err, ErrUnknown) {
		t.Errorf("an answer for another uid: got %v, want ErrUnknown", err)
	}
}

func TestMembership(t *testing.T) {
	const text = "root:x:0:\nusers:x:100:bob,alice\nstaff:x:50:bob\nprimary:x:1000:\nbroken\nwheel:x:10:alice,\n"
	got := parseMembership(text, &User{Name: "alice", GID: 1000})
	if want := []string{"primary", "users", "wheel"}; !slices.Equal(got, want) {
		t.Errorf("alice is in %v, want %v", got, want)
	}
}

// The groups from getent include the user's primary group.
func TestGroupsOfThisUser(t *testing.T) {
	u, err := resolveUID(t.Context(), uint32(os.Getuid()))
	if err != nil {
		t.Skipf("the name service does not know uid %d: %v", os.Getuid(), err)
	}
	if !slices.Contains(u.Groups, u.Group) {
		t.Errorf("groups are %v, want the primary %s among them", u.Groups, u.Group)
	}
}
