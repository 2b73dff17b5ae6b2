package nss_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/nss"
	"muster/test/framework/nsstest"
)

var secret = nss.Group{GID: 5000, Name: "secret"}

// slowDirectory delays the lookups of one user and of all groups.
type slowDirectory struct {
	nsstest.Directory
	slowUID               uint32
	userDelay, groupDelay time.Duration
}

func (d *slowDirectory) UserByID(ctx context.Context, uid uint32) (nss.User, error) {
	if uid == d.slowUID {
		select {
		case <-time.After(d.userDelay):
		case <-ctx.Done():
		}
	}
	return d.Directory.UserByID(ctx, uid)
}

func (d *slowDirectory) GroupByID(ctx context.Context, gid uint32) (nss.Group, error) {
	time.Sleep(d.groupDelay)
	return d.Directory.GroupByID(ctx, gid)
}

// run calls test in a bubble, with a directory in which alice, UID 1, is a member of secret.
func run(t *testing.T, test func(*testing.T, *slowDirectory, *nss.Resolver)) {
	synctest.Test(t, func(t *testing.T) {
		d := new(slowDirectory)
		d.SetUser(1, "alice", secret)
		r := nss.NewResolver(d, time.Now)
		defer r.Close()
		test(t, d, r)
	})
}

func TestResolver_RemovalTakesEffectWithinTTL(t *testing.T) {
	run(t, func(t *testing.T, d *slowDirectory, r *nss.Resolver) {
		for i, want := range [][]string{{"alice", "secret"}, {"alice", "secret"}, {"alice"}} {
			if got, err := r.GroupNames(t.Context(), 1, "alice", nss.ShortWait); err != nil || !slices.Equal(got, want) {
				t.Errorf("lookup %d: got %v, %v, want %v", i, got, err, want)
			}
			d.SetUser(1, "alice")
			time.Sleep(nss.MembershipTTL / 2)
		}
	})
}

func TestResolver_OutageKeepsNamesButNotGroups(t *testing.T) {
	for _, failure := range []error{nss.ErrUnavailable, nss.ErrUnknown} {
		run(t, func(t *testing.T, d *slowDirectory, r *nss.Resolver) {
			if _, err := r.Account(t.Context(), 1, nss.ShortWait); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			d.Fail(failure)
			for range 2 {
				time.Sleep(nss.MembershipTTL)
				if account, err := r.Account(t.Context(), 1, nss.ShortWait); !errors.Is(err, failure) {
					t.Errorf("got %+v, %v, want %v", account, err, failure)
				}
				if u, err := r.User(t.Context(), 1); err != nil || u.Name != "alice" {
					t.Errorf("got %+v, %v, want the last known entry", u, err)
				}
			}
			time.Sleep(time.Hour)
			if _, err := r.User(t.Context(), 1); (err != nil) != (failure == nss.ErrUnknown) {
				t.Errorf("after an hour of %v: got %v; only a deleted user must be forgotten", failure, err)
			}
			synctest.Wait()
			d.Fail(nil)
			time.Sleep(30 * time.Second)
			if account, err := r.Account(t.Context(), 1, nss.ShortWait); err != nil || len(account.GIDs) != 2 {
				t.Errorf("after the outage: got %+v, %v", account, err)
			}
		})
	}
}

func TestResolver_HundredsOfSlowGroups(t *testing.T) {
	run(t, func(t *testing.T, d *slowDirectory, r *nss.Resolver) {
		groups := []nss.Group{{GID: 99}} // it has no name
		for i := range uint32(500) {
			groups = append(groups, nss.Group{GID: 100 + i, Name: fmt.Sprint("g", i)})
		}
		d.SetUser(1, "alice", groups...)
		d.groupDelay = 200 * time.Millisecond
		if names, err := r.GroupNames(t.Context(), 1, "alice", nss.ShortWait); !errors.Is(err, nss.ErrUnavailable) {
			t.Errorf("an impatient caller got %d groups and %v", len(names), err)
		}
		if names, err := r.GroupNames(t.Context(), 1, "alice", nss.LongWait); err != nil || len(names) != 502 || names[0] != "99" {
			t.Errorf("got %d groups, %v, want 502", len(names), err)
		}
	})
}

func TestResolver_HangDelaysOnlyTheFirstCallersForThatUser(t *testing.T) {
	run(t, func(t *testing.T, d *slowDirectory, r *nss.Resolver) {
		d.SetUser(2, "bob")
		d.slowUID = 2
		d.userDelay = 20 * time.Second
		start := time.Now()
		for range 3 {
			if _, err := r.User(t.Context(), 2); !errors.Is(err, nss.ErrUnavailable) {
				t.Errorf("bob: got %v", err)
			}
		}
		if _, err := r.User(t.Context(), 1); err != nil || time.Since(start) != nss.ShortWait {
			t.Errorf("alice: got %v after %s", err, time.Since(start))
		}
		time.Sleep(d.userDelay)
		if _, err := r.User(t.Context(), 2); err != nil {
			t.Errorf("bob, once the lookup has finished: %v", err)
		}
	})
}

func TestResolver_GroupsNeedMatchingNameAndID(t *testing.T) {
	run(t, func(t *testing.T, _ *slowDirectory, r *nss.Resolver) {
		if names, err := r.GroupNames(t.Context(), 1, "mallory", nss.ShortWait); !errors.Is(err, nss.ErrUnknown) {
			t.Errorf("got %v, %v", names, err)
		}
	})
}

func TestResolver_NamelessGroupsDelayOnlyTheFirstCaller(t *testing.T) {
	run(t, func(t *testing.T, d *slowDirectory, r *nss.Resolver) {
		d.SetUser(1, "alice", nss.Group{GID: 99})
		d.groupDelay = time.Second
		var waited time.Duration
		for range 100 {
			start := time.Now()
			if _, err := r.GroupNames(t.Context(), 1, "alice", nss.ShortWait); err != nil {
				t.Fatal(err)
			}
			waited += time.Since(start)
			time.Sleep(3 * time.Second)
		}
		if waited != d.groupDelay {
			t.Errorf("the callers waited for %s in all", waited)
		}
	})
}

// localUsers is a directory that announces its edits, like /etc/passwd.
type localUsers struct {
	nsstest.Directory
	edited time.Time
}

func (d *localUsers) EditTime() time.Time { return d.edited }

func TestResolver_NextOwnerOfAUIDNeverGetsTheFormerName(t *testing.T) {
	for name, pass := range map[string]func(*localUsers){
		"a second after an edit":        func(d *localUsers) { time.Sleep(time.Second); d.edited = time.Now() },
		"a day later, without a notice": func(*localUsers) { time.Sleep(24 * time.Hour) },
	} {
		synctest.Test(t, func(t *testing.T) {
			d := new(localUsers)
			d.SetUser(1, "erin")
			r := nss.NewResolver(d, time.Now)
			defer r.Close()
			if _, err := r.User(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			d.SetUser(1, "dave")
			pass(d)
			if user, err := r.User(t.Context(), 1); err != nil || user.Name != "dave" {
				t.Errorf("%s: got %+v, %v", name, user, err)
			}
		})
	}
}
