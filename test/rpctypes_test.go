package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// loadedImporter resolves imports to packages that are already loaded.
type loadedImporter map[string]*types.Package

func (l loadedImporter) Import(path string) (*types.Package, error) { return l[path], nil }

func TestRPCWithWrongTypesDoesNotCompile(t *testing.T) {
	importer := loadedImporter{}
	for _, p := range load(t, packages.NeedName|packages.NeedTypes, "context", "./api", "./ctld/http/httprpc", "./ctld/service") {
		importer[p.PkgPath] = p.Types
	}
	const prelude = `package p
import ("context"; "muster/api"; "muster/ctld/http/httprpc"; "muster/ctld/service")
var _ *httprpc.Client
func cancel(context.Context, service.Core, *service.Request, *api.CancelRequest) (*api.CancelReply, error)
var _ = `
	for _, c := range []struct{ valid, from, to string }{
		{"api.MethodCancel.Invoke(nil, &api.CancelRequest{}, &api.CancelReply{})", "CancelRequest", "SubmitRequest"},
		{"api.MethodCancel.Invoke(nil, &api.CancelRequest{}, &api.CancelReply{})", "CancelReply", "SubmitReply"},
		{"api.MethodCancel.NewCall(&api.CancelRequest{})", "CancelRequest", "SubmitRequest"},
		{"httprpc.Invoke(nil, nil, api.MethodCancel, &api.CancelRequest{}, &api.CancelReply{})", "CancelRequest", "SubmitRequest"},
		{"service.Unary(api.MethodCancel, cancel)", "MethodCancel", "MethodSubmit"},
	} {
		check := func(expression string) error {
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, "p.go", prelude+expression, 0)
			if err != nil {
				t.Fatal(err)
			}
			_, err = (&types.Config{Importer: importer}).Check("p", files, []*ast.File{file}, nil)
			return err
		}
		if err := check(c.valid); err != nil {
			t.Errorf("%s does not compile: %v", c.valid, err)
		}
		if invalid := strings.Replace(c.valid, c.from, c.to, 1); check(invalid) == nil {
			t.Errorf("%s compiles", invalid)
		}
	}
}
