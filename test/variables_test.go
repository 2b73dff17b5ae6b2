package test

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// mutableVariables reports the package-level variables that the package may modify: by assignment,
// through their address, or with a pointer method. Read-only tables are allowed.
func mutableVariables(p *packages.Package) []finding {
	global := map[types.Object]bool{}
	for _, name := range p.Types.Scope().Names() {
		isCFunction := strings.HasPrefix(name, "__cgofn_") // cgo declares each as a variable
		if v, ok := p.Types.Scope().Lookup(name).(*types.Var); ok && !isCFunction {
			global[v] = true
		}
	}
	var found []finding
	note := func(e ast.Expr, how string) {
		if v := baseVariable(p, e); v != nil && global[v] {
			found = append(found, finding{p.Fset.Position(e.Pos()), "variable", fmt.Sprintf("the package variable %s is %s", v.Name(), how)})
		}
	}
	for _, f := range p.Syntax {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				for _, e := range n.Lhs {
					note(e, "assigned")
				}
			case *ast.IncDecStmt:
				note(n.X, "changed")
			case *ast.UnaryExpr:
				// &table[i] is the usual way to read a row without copying it.
				if _, row := ast.Unparen(n.X).(*ast.IndexExpr); n.Op == token.AND && !row {
					note(n.X, "exposed through its address")
				}
			case *ast.CallExpr:
				if id, ok := n.Fun.(*ast.Ident); ok && len(n.Args) > 0 && (id.Name == "delete" || id.Name == "clear" || id.Name == "copy") {
					note(n.Args[0], "changed")
				}
			case *ast.SelectorExpr:
				if s := p.TypesInfo.Selections[n]; s != nil && s.Kind() == types.MethodVal && takesPointer(s) && mayMutate(p, n.X) {
					note(n.X, "the receiver of "+n.Sel.Name+", which can change it")
				}
			}
			return true
		})
	}
	return found
}

// baseVariable returns the variable at the base of an expression such as v.a[i].b, following
// pointers.
func baseVariable(p *packages.Package, e ast.Expr) types.Object {
	for {
		switch x := ast.Unparen(e).(type) {
		case *ast.Ident:
			return p.TypesInfo.Uses[x]
		case *ast.SelectorExpr:
			e = x.X
		case *ast.IndexExpr:
			e = x.X
		case *ast.StarExpr:
			e = x.X
		case *ast.SliceExpr:
			e = x.X
		default:
			return nil
		}
	}
}

func takesPointer(s *types.Selection) bool {
	f, ok := s.Obj().(*types.Func)
	if !ok || f.Signature().Recv() == nil {
		return false
	}
	_, ok = f.Signature().Recv().Type().(*types.Pointer)
	return ok
}

// mayMutate reports whether calling a pointer method on e could modify package state. Pointers to
// other packages' types, such as *regexp.Regexp, are assumed to be safe to share.
func mayMutate(p *packages.Package, e ast.Expr) bool {
	t := p.TypesInfo.TypeOf(e)
	ptr, ok := t.(*types.Pointer)
	if !ok {
		return true
	}
	named, ok := ptr.Elem().(*types.Named)
	return ok && named.Obj().Pkg() == p.Types
}

// State is passed explicitly; no package keeps it in global variables.
func TestNoPackageState(t *testing.T) {
	for _, p := range load(t, typesMode, "./...") {
		if isGenerated(p.PkgPath) {
			continue
		}
		for _, f := range mutableVariables(p) {
			t.Error(f)
		}
	}
}

func isGenerated(pkg string) bool { return pkg == module+"api/pb" }
