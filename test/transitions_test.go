package test

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// A node's state, flags and reason change only through the named transitions of partition.Node.
func TestNodeStateChangesOnlyByTransitions(t *testing.T) {
	const guarded = "State Flags Reason ReasonBy ReasonAt ReasonCause"
	seen := 0
	for _, p := range load(t, typesMode, "./state", "./partition") {
		for _, file := range p.Syntax {
			ast.Inspect(file, func(n ast.Node) bool {
				assignment, ok := n.(*ast.AssignStmt)
				if !ok {
					return true
				}
				for _, target := range assignment.Lhs {
					field, ok := target.(*ast.SelectorExpr)
					if !ok || !within(guarded, field.Sel.Name) {
						continue
					}
					if strings.TrimPrefix(types.TypeString(p.TypesInfo.TypeOf(field.X), nil), "*") != module+"partition.Node" {
						continue
					}
					seen++
					if p.PkgPath != module+"partition" {
						t.Errorf("%s: Node.%s is assigned; call or add a transition in package partition", p.Fset.Position(field.Pos()), field.Sel.Name)
					}
				}
				return true
			})
		}
	}
	if seen == 0 {
		t.Error("not even the assignments in the transitions were found")
	}
}
