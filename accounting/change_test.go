package accounting

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

// With takes a short cut for changes to users, which must not show in its result.
func TestWith_ChangesToUsersMatchFullCheck(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(names ...string) string { return names[random.IntN(len(names))] }
	r, err := NewRegistry().With([]Change{
		{Account: &Account{Name: "a"}}, {Assoc: &Association{Account: "a", Parent: RootAccount}},
		{Account: &Account{Name: "b"}}, {Assoc: &Association{Account: "b", Parent: "a"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	accepted := 0
	for range 500 {
		user := fmt.Sprint("u", random.IntN(40))
		changes := []Change{
			{User: &User{Name: user, DefaultAccount: pick("", "", "a", "b")}},
			{Assoc: &Association{Account: pick("a", "b", RootAccount, "none"), User: user, Partition: pick("", "p"), DefaultQOS: pick("", DefaultQOS, "none")}},
		}[random.IntN(2):]
		got, err := r.With(changes)
		full := *got
		full.buildIndex()
		if want := full.validate(); fmt.Sprint(err) != fmt.Sprint(want) {
			t.Fatalf("got error %v, want %v", err, want)
		}
		if err != nil {
			continue
		}
		if !reflect.DeepEqual(got, &full) {
			t.Fatalf("after adding %v: got %+v, want %+v", changes[len(changes)-1].Assoc, got, &full)
		}
		r = got
		accepted++
	}
	if accepted < 50 || accepted == 500 {
		t.Errorf("%d of 500 changes were accepted; the test needs both kinds", accepted)
	}
}

func TestWith_AddingUserAllocatesLittle(t *testing.T) {
	add := func(name string) []Change {
		return []Change{{User: &User{Name: name}}, {Assoc: &Association{Account: RootAccount, User: name, QOS: []string{DefaultQOS}}}}
	}
	allocations := func(users int) float64 {
		var changes []Change
		for i := range users {
			changes = append(changes, add(fmt.Sprintf("u%05d", i))...)
		}
		r, err := NewRegistry().With(changes)
		if err != nil {
			t.Fatal(err)
		}
		return testing.AllocsPerRun(3, func() { r.With(add("new")) })
	}
	if few, many := allocations(10), allocations(5000); many > few {
		t.Errorf("%v allocations with 5000 users, and %v with 10", many, few)
	}
}

func TestDifferences_YieldsOnlyChangedRecords(t *testing.T) {
	a, b, newB, c, d := &User{Name: "a"}, &User{Name: "b"}, &User{Name: "b"}, &User{Name: "c"}, &User{Name: "d"}
	got := map[*User]bool{}
	for u, isAdded := range Differences([]*User{a, b, c}, []*User{newB, c, d}) {
		got[u] = isAdded
	}
	if want := map[*User]bool{a: false, b: false, newB: true, d: true}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
