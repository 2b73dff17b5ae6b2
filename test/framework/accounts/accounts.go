// Package accounts provides accounting fixtures for tests: a minimal registry and an empty usage
// source.
package accounts

import (
	"testing"

	"muster/accounting"
)

// RegistryWithQOS returns a registry that contains q under the name "q" and allows user root in
// account root to use it.
func RegistryWithQOS(t testing.TB, q accounting.QOS) *accounting.Registry {
	t.Helper()
	q.Name = "q"
	registry, err := accounting.NewRegistry().With([]accounting.Change{{QOS: &q},
		{Assoc: &accounting.Association{Account: "root", User: "root", Shares: 1, QOS: []string{"+q"}}}})
	if err != nil {
		t.Fatal(err)
	}
	return registry
}

// NoUsage is a usage source for an idle cluster: it reports no resources in use for any key.
type NoUsage struct{}

// InUse always returns zero usage.
func (NoUsage) InUse(accounting.UsageKey) accounting.InUse { return accounting.InUse{} }
