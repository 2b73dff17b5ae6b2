package test

import (
	"fmt"
	"go/ast"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

const syntaxMode = packages.NeedName | packages.NeedFiles | packages.NeedSyntax

// vagueNames are package and file names that do not describe their contents.
var vagueNames = []string{"util", "utils", "common", "helper", "helpers", "types", "manager"}

// styleViolations returns the package's vague names, missing package comment and undocumented
// exported names.
func styleViolations(p *packages.Package) []string {
	var found []string
	if slices.Contains(vagueNames, p.Name) {
		found = append(found, fmt.Sprintf("package %s: name it after what it does", p.Name))
	}
	hasPackageDoc := false
	for _, f := range p.Syntax {
		hasPackageDoc = hasPackageDoc || f.Doc.Text() != ""
		if ast.IsGenerated(f) {
			continue
		}
		file := filepath.Base(p.Fset.File(f.Pos()).Name())
		if slices.Contains(vagueNames, strings.TrimSuffix(file, ".go")) {
			found = append(found, fmt.Sprintf("file %s: name it after what it contains", file))
		}
		for _, decl := range f.Decls {
			for _, name := range undocumentedNames(decl) {
				found = append(found, fmt.Sprintf("%s has no doc comment", name))
			}
		}
	}
	if !hasPackageDoc && len(p.Syntax) > 0 {
		found = append(found, "no package comment")
	}
	return found
}

// undocumentedNames returns the exported names of a declaration that have no comment.
func undocumentedNames(decl ast.Decl) []string {
	var names []string
	check := func(name *ast.Ident, comments ...*ast.CommentGroup) {
		documented := slices.ContainsFunc(comments, func(g *ast.CommentGroup) bool { return g.Text() != "" })
		if name.IsExported() && !documented {
			names = append(names, name.Name)
		}
	}
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		if decl.Recv == nil || ast.IsExported(receiverName(decl)) {
			check(decl.Name, decl.Doc)
		}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				check(spec.Name, spec.Doc, spec.Comment, decl.Doc)
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					check(name, spec.Doc, spec.Comment, decl.Doc)
				}
			}
		}
	}
	return names
}

// receiverName returns the name of a method's receiver type.
func receiverName(f *ast.FuncDecl) string {
	t := f.Recv.List[0].Type
	for {
		switch x := t.(type) {
		case *ast.StarExpr:
			t = x.X
		case *ast.IndexExpr:
			t = x.X
		case *ast.IndexListExpr:
			t = x.X
		case *ast.Ident:
			return x.Name
		default:
			return ""
		}
	}
}

func TestStyle(t *testing.T) {
	pkgs := load(t, syntaxMode, "./...")
	if len(pkgs) < 10 {
		t.Fatalf("found only %d packages", len(pkgs))
	}
	for _, p := range pkgs {
		for _, violation := range styleViolations(p) {
			t.Errorf("%s: %s", p.PkgPath, violation)
		}
	}
}

func TestStyle_DetectsViolations(t *testing.T) {
	got := styleViolations(load(t, syntaxMode, "./test/testdata/undocumented")[0])
	want := []string{
		"package util: name it after what it does",
		"file util.go: name it after what it contains",
		"Bare has no doc comment",
		"Undocumented has no doc comment",
		"Loose has no doc comment",
		"no package comment",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
