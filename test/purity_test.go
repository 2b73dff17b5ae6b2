package test

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// purePackages returns the packages that must be deterministic. The rules also apply to everything
// that they import from this module.
func purePackages() []string {
	return []string{
		"./state", "./job", "./gres", "./partition", "./partition/placement", "./conf/settings", "./accounting", "./state/auditfields",
		"./sched", "./sched/demand", "./sched/limits", "./sched/predict", "./sched/priority", "./sched/feed",
	}
}

// exemptionPrefix starts a comment that permits iterating over a map. The comment goes on the same
// line or the line above, and continues with the reason.
const exemptionPrefix = "// order does not matter: "

const typesMode = packages.NeedName | packages.NeedFiles | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo | packages.NeedImports

// finding is one violation of a rule.
type finding struct {
	pos  token.Position
	rule string // clock, float, goroutine, map, random, variable or world
	text string
}

func (f finding) String() string {
	return fmt.Sprintf("%s:%d: %s (%s)", f.pos.Filename, f.pos.Line, f.text, f.rule)
}

// checker collects the findings of one package.
type checker struct {
	pkg    *packages.Package
	found  []finding
	exempt map[string]bool // keyed by file and line
	sorted map[ast.Node]bool
}

// impurities returns a package's sources of nondeterminism.
func impurities(p *packages.Package) []finding {
	c := &checker{pkg: p, exempt: map[string]bool{}, sorted: map[ast.Node]bool{}}
	for _, f := range p.Syntax {
		c.collectExemptions(f)
		ast.Inspect(f, func(n ast.Node) bool {
			c.markSorted(n)
			return true
		})
		ast.Inspect(f, func(n ast.Node) bool {
			c.checkNode(n)
			return true
		})
	}
	c.found = append(c.found, mutableVariables(p)...)
	return c.found
}

func (c *checker) fail(n ast.Node, rule, format string, args ...any) {
	c.found = append(c.found, finding{c.pkg.Fset.Position(n.Pos()), rule, fmt.Sprintf(format, args...)})
}

// collectExemptions records the lines that an exemption comment covers.
func (c *checker) collectExemptions(f *ast.File) {
	for _, group := range f.Comments {
		for _, comment := range group.List {
			if strings.HasPrefix(comment.Text, exemptionPrefix) {
				at := c.pkg.Fset.Position(comment.Pos())
				c.exempt[fmt.Sprint(at.Filename, at.Line)] = true
				c.exempt[fmt.Sprint(at.Filename, at.Line+1)] = true
			}
		}
	}
}

func (c *checker) checkNode(n ast.Node) {
	switch n := n.(type) {
	case *ast.GoStmt:
		c.fail(n, "goroutine", "a goroutine is started")
	case *ast.RangeStmt:
		if c.isMap(n.X) && !c.sorted[n] && !c.isExempt(n) {
			c.fail(n, "map", "map iteration order is random; sort the keys, or justify it with %q", exemptionPrefix)
		}
	case *ast.CallExpr:
		if name := c.callee(n); slices.Contains([]string{"maps.Keys", "maps.Values", "maps.All"}, name) && !c.sorted[n] && !c.isExempt(n) {
			c.fail(n, "map", "%s has a random order; wrap it in slices.Sorted", name)
		}
	case *ast.Ident:
		c.checkUse(n)
	}
	if e, ok := n.(ast.Expr); ok {
		c.checkFloat(e)
	}
}

func (c *checker) isExempt(n ast.Node) bool {
	at := c.pkg.Fset.Position(n.Pos())
	return c.exempt[fmt.Sprint(at.Filename, at.Line)]
}

func (c *checker) isMap(e ast.Expr) bool {
	t := c.pkg.TypesInfo.TypeOf(e)
	if t == nil {
		return false
	}
	_, ok := t.Underlying().(*types.Map)
	return ok
}

// callee returns the called function as package.Name, or "" if it is not a package-level function.
func (c *checker) callee(call *ast.CallExpr) string {
	fun := ast.Unparen(call.Fun)
	if index, ok := fun.(*ast.IndexExpr); ok {
		fun = index.X
	}
	sel, ok := fun.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	f, ok := c.pkg.TypesInfo.Uses[sel.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Signature().Recv() != nil {
		return ""
	}
	return f.Pkg().Path() + "." + f.Name()
}

// isSortCall reports whether a call sorts its first argument.
func (c *checker) isSortCall(call *ast.CallExpr) bool {
	name := c.callee(call)
	return len(call.Args) > 0 && (strings.HasPrefix(name, "slices.Sort") || strings.HasPrefix(name, "sort."))
}

// markSorted records the map iterations whose order cannot be observed: loops that only collect
// keys for the next statement to sort, and iterators passed directly to a sort.
func (c *checker) markSorted(n ast.Node) {
	if call, ok := n.(*ast.CallExpr); ok && c.isSortCall(call) {
		if inner, ok := ast.Unparen(call.Args[0]).(*ast.CallExpr); ok {
			c.sorted[inner] = true
		}
	}
	var list []ast.Stmt
	switch n := n.(type) {
	case *ast.BlockStmt:
		list = n.List
	case *ast.CaseClause:
		list = n.Body
	}
	for i := range len(list) - 1 {
		loop, ok := list[i].(*ast.RangeStmt)
		if !ok {
			continue
		}
		next, ok := list[i+1].(*ast.ExprStmt)
		if !ok {
			continue
		}
		call, ok := next.X.(*ast.CallExpr)
		if ok && c.isSortCall(call) && appendTarget(loop.Body) == types.ExprString(call.Args[0]) {
			c.sorted[loop] = true
		}
	}
}

// appendTarget returns the slice that a loop body appends to, or "" if the body does anything
// else.
func appendTarget(body *ast.BlockStmt) string {
	if len(body.List) != 1 {
		return ""
	}
	assign, ok := body.List[0].(*ast.AssignStmt)
	if !ok || len(assign.Lhs) != 1 {
		return ""
	}
	call, ok := assign.Rhs[0].(*ast.CallExpr)
	if !ok || types.ExprString(call.Fun) != "append" || types.ExprString(call.Args[0]) != types.ExprString(assign.Lhs[0]) {
		return ""
	}
	return types.ExprString(assign.Lhs[0])
}

// checkUse reports uses of the clock, random numbers and the operating system.
func (c *checker) checkUse(id *ast.Ident) {
	obj := c.pkg.TypesInfo.Uses[id]
	if obj == nil || obj.Pkg() == nil {
		return
	}
	path := obj.Pkg().Path()
	name := obj.Name()
	switch {
	case path == "sync" && name == "Go":
		c.fail(id, "goroutine", "a goroutine is started")
	case path == "time" && slices.Contains([]string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker", "Local", "LoadLocation"}, name):
		// Time.After is a comparison; the function After is a timer.
		if f, ok := obj.(*types.Func); ok && f.Signature().Recv() != nil && name != "Local" {
			return
		}
		c.fail(id, "clock", "time.%s depends on when or where it runs", name)
	case path == "reflect" && (name == "MapKeys" || name == "MapRange"):
		c.fail(id, "map", "reflect.%s has a random order", name)
	case within("math/rand/... crypto/rand hash/maphash", path):
		c.fail(id, "random", "%s.%s is random", path, name)
	case within("os/... net/... io/fs io/ioutil syscall runtime/... log/... golang.org/x/sys/... plugin", path):
		c.fail(id, "world", "%s.%s accesses the operating system", path, name)
	}
}

// checkFloat reports expressions of a floating-point type.
func (c *checker) checkFloat(e ast.Expr) {
	tv, ok := c.pkg.TypesInfo.Types[e]
	if !ok || tv.Type == nil {
		return
	}
	if b, ok := tv.Type.Underlying().(*types.Basic); ok && b.Info()&(types.IsFloat|types.IsComplex) != 0 {
		c.fail(e, "float", "%s has type %s, whose results differ between processors", types.ExprString(e), tv.Type)
	}
}

// loadPurePackages loads the pure packages and their dependencies within this module.
func loadPurePackages(t *testing.T) []*packages.Package {
	t.Helper()
	names := map[string]bool{}
	packages.Visit(load(t, packages.NeedName|packages.NeedImports|packages.NeedDeps, purePackages()...), func(p *packages.Package) bool {
		if strings.HasPrefix(p.PkgPath, module) {
			names[p.PkgPath] = true
		}
		return true
	}, nil)
	var list []string
	for n := range names {
		list = append(list, n)
	}
	slices.Sort(list)
	return load(t, typesMode, list...)
}

func TestPurity(t *testing.T) {
	pkgs := loadPurePackages(t)
	if len(pkgs) < len(purePackages()) {
		t.Fatalf("only %d packages were found", len(pkgs))
	}
	for _, p := range pkgs {
		for _, f := range impurities(p) {
			t.Error(f)
		}
	}
}

// The fixture violates every rule, and marks each violation with a "want" comment.
func TestPurity_DetectsViolations(t *testing.T) {
	p := load(t, typesMode, "./test/testdata/impure")[0]
	want := map[string]bool{}
	got := map[string]bool{}
	for _, f := range p.Syntax {
		for _, group := range f.Comments {
			for _, comment := range group.List {
				if _, rule, ok := strings.Cut(comment.Text, "want: "); ok {
					want[fmt.Sprint(p.Fset.Position(comment.Pos()).Line, " ", rule)] = true
				}
			}
		}
	}
	for _, f := range impurities(p) {
		key := fmt.Sprint(f.pos.Line, " ", f.rule)
		got[key] = true
		if !want[key] {
			t.Errorf("unexpected finding: %v", f)
		}
	}
	for key := range want {
		if !got[key] {
			t.Errorf("missing finding: line %s", key)
		}
	}
	if len(want) < 20 {
		t.Errorf("the fixture has only %d lines that break a rule", len(want))
	}
}
