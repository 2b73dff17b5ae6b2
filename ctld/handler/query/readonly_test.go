package query

import (
	"testing"

	"muster/api"
)

// Agents send a method that api.IsReadOnly omits to the leader, as if it were a write.
func TestMethods_AreReadOnly(t *testing.T) {
	for _, m := range Methods() {
		if !api.IsReadOnly(m.Name) {
			t.Errorf("api.IsReadOnly(%q) = false", m.Name)
		}
	}
}
