package quota

import (
	"strconv"
	"strings"
	"testing"

	"muster/accounting"
)

// parseTRES parses a list such as "cpu=4,gres/gpu=8".
func parseTRES(t *testing.T, text string) accounting.TRESList {
	t.Helper()
	var list accounting.TRESList
	for item := range strings.SplitSeq(text, ",") {
		name, count, _ := strings.Cut(item, "=")
		n, err := strconv.ParseUint(count, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		list = list.With(name, n)
	}
	return list
}

// newRegistry builds a registry from entries such as "root/research gres/gpu=32".
func newRegistry(t *testing.T, accounts []string) *accounting.Registry {
	t.Helper()
	var changes []accounting.Change
	for _, entry := range accounts {
		path, guarantee, _ := strings.Cut(entry, " ")
		parent, name, _ := strings.Cut(path, "/")
		assoc := &accounting.Association{Account: name, Parent: parent, Shares: 1}
		if guarantee != "" {
			assoc.GuaranteedTRES = parseTRES(t, guarantee)
		}
		changes = append(changes, accounting.Change{Account: &accounting.Account{Name: name}}, accounting.Change{Assoc: assoc})
	}
	registry, err := accounting.NewRegistry().With(changes)
	if err != nil {
		t.Fatal(err)
	}
	return registry
}

// parseJob parses an entry such as "vision cpu=4,gres/gpu:h100=8".
func parseJob(t *testing.T, entry string) (account string, use *accounting.InUse) {
	t.Helper()
	account, text, _ := strings.Cut(entry, " ")
	use = &accounting.InUse{Jobs: 1}
	for _, item := range parseTRES(t, text) {
		if item.Name == "cpu" {
			use.CPUs = item.Count
			continue
		}
		name, kind, _ := strings.Cut(strings.TrimPrefix(item.Name, "gres/"), ":")
		use.Others = use.Others.PlusGRES(name, kind, item.Count)
	}
	return account, use
}

func TestNew_NoGuarantees(t *testing.T) {
	if l := New(accounting.NewRegistry(), nil, 0); l != nil {
		t.Errorf("New = %v, want nil", l)
	}
}

func TestBalances(t *testing.T) {
	type figures = [4]uint64 // guaranteed, used, borrowed, lent
	flat := []string{"root/a gres/gpu=16", "root/b gres/gpu=8", "root/c"}
	nested := []string{"root/p gres/gpu=16", "p/a gres/gpu=8", "p/b gres/gpu=8", "root/q gres/gpu=16", "q/c"}
	for _, tc := range []struct {
		name     string
		accounts []string
		running  []string
		want     map[string]figures
	}{
		{"capacity outside guarantees goes first", flat, []string{"c gres/gpu=8"},
			map[string]figures{"a": {16, 0, 0, 0}, "b": {8, 0, 0, 0}, "c": {0, 8, 8, 0}}},
		{"lent in proportion", flat, []string{"c gres/gpu=20"},
			map[string]figures{"a": {16, 0, 0, 8}, "b": {8, 0, 0, 4}, "c": {0, 20, 20, 0}}},
		{"full cluster", flat, []string{"a gres/gpu=4", "b gres/gpu=28"},
			map[string]figures{"a": {16, 4, 0, 12}, "b": {8, 28, 20, 0}, "root": {24, 32, 0, 0}}},
		{"siblings lend first", nested, []string{"a gres/gpu=12"},
			map[string]figures{"a": {8, 12, 4, 0}, "b": {8, 0, 0, 4}, "p": {16, 12, 0, 0}, "q": {16, 0, 0, 0}}},
		{"then cousins", nested, []string{"a gres/gpu=20"},
			map[string]figures{"a": {8, 20, 12, 0}, "b": {8, 0, 0, 8}, "p": {16, 20, 4, 0}, "q": {16, 0, 0, 4}}},
		{"parent's guarantee is not borrowed", nested, []string{"c gres/gpu=16"},
			map[string]figures{"c": {0, 16, 0, 0}, "q": {16, 16, 0, 0}, "p": {16, 0, 0, 0}}},
		{"loans pass down", nested, []string{"c gres/gpu=24"},
			map[string]figures{"c": {0, 24, 8, 0}, "p": {16, 0, 0, 8}, "a": {8, 0, 0, 4}, "b": {8, 0, 0, 4}}},
		{"guarantees above capacity", []string{"root/a gres/gpu=32", "root/b gres/gpu=32"}, []string{"a gres/gpu=32"},
			map[string]figures{"a": {32, 32, 0, 0}, "b": {32, 0, 0, 0}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			all := newLedger(t, tc.accounts, tc.running).Balances("gres/gpu", 32)
			for account, want := range tc.want {
				b := all[account]
				if got := (figures{b.Guaranteed, b.Used, b.Borrowed, b.Lent}); got != want {
					t.Errorf("%s: guaranteed, used, borrowed, lent = %v, want %v", account, got, want)
				}
			}
		})
	}
}
