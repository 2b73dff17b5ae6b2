package accounts

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
)

// The cost of a load should be linear in the size of the file.
func BenchmarkLoad(b *testing.B) {
	var s strings.Builder
	s.WriteString("Cluster - 'c'\nParent - 'root'\nAccount - 'a'\nParent - 'a'\n")
	for i := range 10000 {
		s.WriteString("User - 'u" + strings.Repeat("x", i%7) + string(rune('a'+i%26)) + string(rune('a'+i/26%26)) + string(rune('a'+i/676)) + "'\n")
	}
	for b.Loop() {
		c := &transaction{registry: accounting.NewRegistry(), cluster: "c", req: &api.AccountingChange{Verb: "load", Entity: "tree", Text: s.String()}}
		if err := c.loadDump(); err != nil {
			b.Fatal(err)
		}
		if _, err := accounting.NewRegistry().With(c.changes); err != nil {
			b.Fatal(err)
		}
	}
}
