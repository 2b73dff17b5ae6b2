package accounting

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"muster/partition"
)

// turnUser is a user with the average billing of its past jobs, and the billing of its running ones.
type turnUser struct {
	account, name string
	average, held uint64
}

// turnUsers is a TurnSource. All its users have a job that is eligible to start.
type turnUsers []turnUser

const testMeanLife = 1000

var turnPolicy = &partition.Priority{TakeTurns: true, HalfLife: 693}

// Usages implements TurnSource.
func (users turnUsers) Usages() iter.Seq[*Usage] {
	return func(yield func(*Usage) bool) {
		for _, u := range users {
			if !yield(&Usage{Account: u.account, User: u.name, Raw: NewTRESSeconds(u.average, testMeanLife)}) {
				return
			}
		}
	}
}

func (users turnUsers) sum(matches func(*Usage) bool) *Usage {
	sum := &Usage{}
	for u := range users.Usages() {
		if matches(u) {
			sum.Add(u)
		}
	}
	return sum
}

// Usage implements UsageSource.
func (users turnUsers) Usage(account, user, _, _ string) *Usage {
	return users.sum(func(u *Usage) bool { return u.Account == account && u.User == user })
}

// SubtreeUsage implements UsageTotals for accounts without sub-accounts.
func (users turnUsers) SubtreeUsage(account string) *Usage {
	return users.sum(func(u *Usage) bool { return u.Account == account })
}

// UsersInUse implements TurnSource.
func (users turnUsers) UsersInUse() iter.Seq2[UsageKey, *InUse] {
	counts := map[UsageKey]*InUse{}
	for _, u := range users {
		counts[UsageKey{Kind: HeldByPartition, Account: u.account, User: u.name}] = &InUse{Billing: u.held, Accruing: 1}
	}
	return maps.All(counts)
}

// registry gives an association to each user outside the root account. An account has as many shares as its name has letters.
func (users turnUsers) registry(t *testing.T) *Registry {
	t.Helper()
	var changes []Change
	added := map[string]bool{}
	for _, u := range users {
		if u.account == RootAccount {
			continue
		}
		if !added[u.account] {
			changes = append(changes, Change{Account: &Account{Name: u.account}},
				Change{Assoc: &Association{Account: u.account, Parent: RootAccount, Shares: uint32(len(u.account))}})
		}
		added[u.account] = true
		changes = append(changes, Change{User: &User{Name: u.name, DefaultAccount: u.account}},
			Change{Assoc: &Association{Account: u.account, User: u.name, Shares: 1}})
	}
	reg, err := NewRegistry().With(changes)
	if err != nil {
		t.Fatal(err)
	}
	return reg
}

func TestTurns(t *testing.T) {
	for name, c := range map[string]struct {
		users turnUsers
		want  string // the users of successive turns, each for a billing of 1
	}{
		"equals alternate":        {turnUsers{{"root", "a", 0, 0}, {"root", "b", 0, 0}}, "abab"},
		"what is held counts":     {turnUsers{{"root", "a", 0, 3}, {"root", "b", 0, 0}}, "bbbabab"},
		"past usage counts alike": {turnUsers{{"root", "a", 2, 1}, {"root", "b", 0, 1}}, "bbabab"},
		"teams before members":    {turnUsers{{"x", "a", 0, 2}, {"x", "b", 0, 0}, {"y", "c", 0, 1}}, "cbcbcacb"},
		"teams by their shares":   {turnUsers{{"xxx", "a", 0, 1}, {"root", "b", 0, 1}}, "aaabaaab"},
	} {
		t.Run(name, func(t *testing.T) {
			reg := c.users.registry(t)
			turns := NewTurns(reg, c.users, turnPolicy)
			positions := map[*Contender]int{}
			for i, u := range c.users {
				user := turns.User(u.account, u.name, "")
				positions[user] = i
				turns.Join(user, i)
			}
			var got strings.Builder
			for range c.want {
				position := positions[turns.Next()]
				got.WriteString(c.users[position].name)
				turns.Take(1, position)
			}
			if got.String() != c.want {
				t.Errorf("turns %s, want %s", got.String(), c.want)
			}
			for range c.users {
				turns.Take(1, NoPosition)
			}
			if turns.Next() != nil {
				t.Error("a user waits after all have left")
			}

			shares := ComputeTurns(reg, c.users, turnPolicy)
			if i := slices.IndexFunc(shares, func(s *Share) bool { return s.Assoc.User == c.want[:1] }); i < 0 || shares[i].Turn != 1 {
				t.Errorf("ComputeTurns does not give user %s the first turn", c.want[:1])
			}
		})
	}
}

// An invented account must not give a user a fresh share.
func TestHolderFor_IgnoresUnknownAccounts(t *testing.T) {
	reg := turnUsers{{account: "x", name: "member"}}.registry(t)
	for user, want := range map[string]Holder{"member": {Account: "x", User: "member"}, "other": {Account: RootAccount, User: "other"}} {
		for _, account := range []string{"", "x", "invented"} {
			if got := reg.HolderFor(account, user, "main"); got != want {
				t.Errorf("HolderFor(%q, %q) = %v, want %v", account, user, got, want)
			}
		}
	}
}
