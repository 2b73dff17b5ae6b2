// Package accounts makes small books of accounts for tests.
package accounts

import (
	"testing"

	"muster/accounting"
)

// Book has QOS q as given, which the user root of the account root may use.
func Book(t testing.TB, q accounting.QOS) *accounting.Registry {
	t.Helper()
	q.Name = "q"
	b, err := accounting.NewRegistry().With([]accounting.Change{{QOS: &q},
		{Assoc: &accounting.Association{Account: "root", User: "root", Shares: 1, QOS: []string{"+q"}}}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Idle is a cluster in which nobody holds anything.
type Idle struct{}

// InUse implements accounting.InUseSource.
func (Idle) InUse(accounting.UsageKey) accounting.InUse { return accounting.InUse{} }
