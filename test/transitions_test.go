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

// Outside package job, a share's role and progress are read by questions and changed by transitions.
func TestShareFlagsStayInPackageJob(t *testing.T) {
	const guarded = "Released Leaving Spare Dormant Failed Stopping Staging KeepsData LeasePending"
	seen := 0
	for _, p := range load(t, typesMode, "./...") {
		for name, object := range p.TypesInfo.Uses { // includes the keys of literals
			if object.Pkg() == nil || object.Pkg().Path() != module+"job" || !within(guarded, name.Name) {
				continue
			}
			share := object.Pkg().Scope().Lookup("Share")
			if share == nil {
				continue
			}
			if field, _, _ := types.LookupFieldOrMethod(share.Type(), false, object.Pkg(), name.Name); field != object {
				continue
			}
			seen++
			if p.PkgPath != module+"job" {
				t.Errorf("%s: Share.%s is used; call a question or a transition of job/share.go", p.Fset.Position(name.Pos()), name.Name)
			}
		}
	}
	if seen == 0 {
		t.Error("not even the uses in package job were found")
	}
}
