package members

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/ctld/leader/task"
	"muster/internal/nss"
	"muster/state"
	"muster/test/framework/handlertest"
)

// site has the accounts team0, team1 and so on, each with a group of the same name.
type site struct {
	*handlertest.Core
	t        testing.TB
	follower *Follower
}

func team(n int) nss.Group { return nss.Group{GID: uint32(500_000 + n), Name: fmt.Sprint("team", n)} }

// newSite returns a site whose users, named u0, u1 and so on, are dealt out to the teams in turn.
func newSite(t testing.TB, teams, users int) *site {
	s := &site{Core: handlertest.New(t), t: t}
	s.follower = &Follower{Env: &task.Env{Core: s, Log: slog.New(slog.DiscardHandler)}, Source: &s.Directory, State: s}
	update := &state.UpdateRegistry{BaseSerial: s.Snapshot().Registry().Serial}
	for n := range teams {
		name := team(n).Name
		update.Changes = append(update.Changes, accounting.Change{Account: &accounting.Account{Name: name}},
			accounting.Change{Assoc: &accounting.Association{Account: name, Parent: "root", Groups: []string{name}}})
	}
	s.MustApply(t, update)
	for n := range users {
		s.setUser(n, team(n%teams))
	}
	s.pass(Interval)
	return s
}

func (s *site) Changed(*state.Snapshot) <-chan struct{} { return nil }

func (s *site) setUser(n int, groups ...nss.Group) {
	s.Directory.SetUser(uint32(2000+n), fmt.Sprint("u", n), groups...)
}

// pass lets some time pass, with at least four updates.
func (s *site) pass(d time.Duration) {
	for range 4 {
		s.follower.Update(s.t.Context(), s.Snapshot())
		s.Time = s.Time.Add(d / 4)
	}
}

func (s *site) want(account string, users ...string) {
	s.t.Helper()
	if got := s.Snapshot().Registry().Members(account); !slices.Equal(got, users) {
		s.t.Errorf("%s has %q, want %q", account, got, users)
	}
}

func (s *site) wantProblem(text string) {
	s.t.Helper()
	problems := s.follower.Problems()
	if (len(problems) == 0) != (text == "") || text != "" && !strings.Contains(problems[0].Text, text) {
		s.t.Errorf("got the problems %+v, want %q", problems, text)
	}
}

func TestFollower_UsersJoinMoveAndLeave(t *testing.T) {
	s := newSite(t, 2, 8)
	s.want("team0", "u0", "u2", "u4", "u6")
	s.setUser(8, team(0))
	s.setUser(0, team(1))
	s.setUser(1)
	s.Directory.DeleteUser(2002)
	s.pass(Interval)
	s.want("team0", "u0", "u2", "u4", "u6", "u8")
	s.want("team1", "u0", "u1", "u3", "u5", "u7")
	s.pass(2 * confirmTime)
	s.want("team0", "u4", "u6", "u8")
	s.want("team1", "u0", "u3", "u5", "u7")
	if r := s.Snapshot().Registry(); r.User("u0").DefaultAccount != "team1" || r.User("u1") != nil {
		t.Errorf("got the users %+v and %+v", r.User("u0"), r.User("u1"))
	}
	s.wantProblem("")
	if !strings.Contains(s.AuditLog(), "follow the Unix groups") {
		t.Errorf("the audit log has:\n%s", s.AuditLog())
	}
}

func TestFollower_FailedOrPartialAnswerRemovesNobody(t *testing.T) {
	for name, tt := range map[string]struct {
		fault   func(*site)
		problem string
	}{
		"no answer":          {func(s *site) { s.Directory.Fail(nss.ErrUnavailable) }, "name service is unavailable"},
		"a group is gone":    {func(s *site) { s.Directory.DeleteGroup(team(1).GID) }, "does not know the group team1"},
		"groups list nobody": {func(s *site) { s.Directory.HidesMembers = true }, ""},
		"most of one team is gone": {func(s *site) {
			for n := 0; n < 60; n += 10 {
				s.setUser(n)
			}
		}, "lack 6 of its 10 users"},
		"some of each team are gone": {func(s *site) {
			for n := range uint32(20) {
				s.Directory.DeleteUser(2000 + n)
			}
		}, "lack 2 of its 10 users"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, 10, 100)
			before := s.Snapshot().Index()
			tt.fault(s)
			s.pass(12 * time.Hour)
			s.wantProblem(tt.problem)
			if s.Snapshot().Index() != before {
				t.Errorf("the accounts have changed:\n%s", s.AuditLog())
			}
		})
	}
}

func TestFollower_BriefAbsenceRemovesNobody(t *testing.T) {
	s := newSite(t, 1, 3)
	for range 5 {
		s.setUser(0)
		s.pass(confirmTime)
		s.want("team0", "u0", "u1", "u2")
		s.setUser(0, team(0))
		s.pass(Interval)
	}
}

func TestFollower_WholeTeamLeavesAfterADay(t *testing.T) {
	s := newSite(t, 1, 3)
	s.setUser(0)
	s.setUser(1)
	s.pass(2 * exodusTime)
	s.want("team0", "u2")
	s.wantProblem("")
}

func TestFollower_KeepsTheRoleOfAUserWithoutAccounts(t *testing.T) {
	s := newSite(t, 1, 3)
	s.SetAdminLevel(t, "u0", accounting.Operator)
	s.setUser(0)
	s.pass(2 * confirmTime)
	if u := s.Snapshot().Registry().User("u0"); u == nil || u.Admin != accounting.Operator || u.DefaultAccount != "" {
		t.Errorf("got %+v", u)
	}
}

func TestFollower_UnchangedDirectoryCausesNoEntry(t *testing.T) {
	s := newSite(t, 500, 10_000)
	before := s.Snapshot()
	if n := len(before.Registry().Users); n != 10_001 {
		t.Fatalf("got %d users, want 10,000 and root", n)
	}
	s.pass(time.Hour)
	if s.Snapshot().Index() != before.Index() {
		t.Error("an update has written to the log")
	}
}

func BenchmarkFollower_Unchanged(b *testing.B) {
	s := newSite(b, 500, 10_000)
	for b.Loop() {
		s.follower.Update(b.Context(), s.Snapshot())
	}
}
