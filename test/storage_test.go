package test

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

var storageFileRE = regexp.MustCompile(`^(table|hash|snapshot|cache)[._]`)

// stateLayers tells the storage of package state from its rules; see "Files" in state/DESIGN.md.
type stateLayers struct{ *packages.Package }

func (p stateLayers) file(pos token.Pos) string { return filepath.Base(p.Fset.Position(pos).Filename) }

func (p stateLayers) isStorage(pos token.Pos) bool { return storageFileRE.MatchString(p.file(pos)) }

// isRule reports whether o is Machine or a function outside the storage.
func (p stateLayers) isRule(o types.Object) bool {
	_, isFunc := o.(*types.Func)
	return o.Pkg() == p.Types && !p.isStorage(o.Pos()) && (isFunc || o.Name() == "Machine")
}

// isHashing reports whether o is a function of hash.go or a field that holds a hash.
func (p stateLayers) isHashing(o types.Object) bool {
	switch o := o.(type) {
	case *types.Func:
		return o.Pkg() == p.Types && p.file(o.Pos()) == "hash.go"
	case *types.Var:
		return o.IsField() && o.Type() == p.Types.Scope().Lookup("Hash").Type()
	}
	return false
}

// writesTable reports whether n calls paged.Set or assigns to a table of the working snapshot.
func writesTable(n ast.Node) bool {
	const unhashed = "index now counters order names indices"
	switch n := n.(type) {
	case *ast.CallExpr:
		return types.ExprString(n.Fun) == "paged.Set"
	case *ast.AssignStmt:
		for _, target := range n.Lhs {
			_, path, isWork := strings.Cut(types.ExprString(target), ".work.")
			field, _, _ := strings.Cut(path, ".")
			if isWork && !within(unhashed, field) {
				return true
			}
		}
	}
	return false
}

func TestStateSeparatesStorageFromRules(t *testing.T) {
	p := stateLayers{load(t, typesMode, "./state")[0]}
	uses := func(matches func(types.Object) bool) func(ast.Node) bool {
		return func(n ast.Node) bool {
			id, ok := n.(*ast.Ident)
			return ok && p.TypesInfo.Uses[id] != nil && matches(p.TypesInfo.Uses[id])
		}
	}
	for _, c := range []struct {
		matches   func(ast.Node) bool
		inStorage bool // where a match is allowed
		violation string
	}{
		{uses(p.isHashing), true, "a rule touches the hash; call or add a method of tables"},
		{writesTable, true, "a rule writes to a table directly; call or add a method of tables"},
		{uses(p.isRule), false, "the storage uses a rule; call it from a method of Machine instead"},
	} {
		allowed := 0
		for _, file := range p.Syntax {
			if ast.IsGenerated(file) {
				continue
			}
			for n := range ast.Preorder(file) {
				switch {
				case !c.matches(n):
				case p.isStorage(n.Pos()) == c.inStorage:
					allowed++
				default:
					t.Errorf("%s: %s", p.Fset.Position(n.Pos()), c.violation)
				}
			}
		}
		if allowed == 0 {
			t.Errorf("not even the allowed uses were found for %q", c.violation)
		}
	}
}
