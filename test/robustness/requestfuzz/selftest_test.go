package requestfuzz

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/panics"
)

func TestEveryMethodHasGenerator(t *testing.T) {
	servedByAgent := []string{api.MethodAdopt, api.MethodRun}
	methods := declaredMethods(t)
	if len(methods) < len(grammar) {
		t.Fatalf("found %d Method constants in package api, but the grammar has %d methods", len(methods), len(grammar))
	}
	for _, name := range methods {
		if slices.Contains(servedByAgent, name) {
			continue
		}
		if !slices.ContainsFunc(grammar, func(p production) bool { return p.method == name }) {
			t.Errorf("%s has no generator; add it to grammar", name)
		}
		if !slices.ContainsFunc(allMethods(), func(m service.Method) bool { return m.Name == name }) {
			t.Errorf("%s has no handler; add its package to allMethods", name)
		}
	}
}

// declaredMethods returns the values of the Method constants in package api.
func declaredMethods(t *testing.T) (methods []string) {
	paths, err := filepath.Glob("../../../api/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || !strings.HasPrefix(spec.Names[0].Name, "Method") {
				continue
			}
			name, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			methods = append(methods, name)
		}
	}
	return methods
}

const faultVariable = "REQUESTFUZZ_FAULT"

// plantFault replaces all handlers with one that has the named fault. "" changes nothing.
func plantFault(c *controller, fault string) {
	if fault == "" {
		return
	}
	c.checker.private = true
	for i := range c.Methods {
		c.Methods[i].Handle = func(context.Context, service.Core, *service.Request) error {
			switch fault {
			case "panic":
				panic("planted")
			case "recovered panic":
				return &panics.Error{Unit: "handler", Value: "planted"}
			case "huge allocation":
				runtime.KeepAlive(make([]byte, 2*maxProcessData))
			case "endless allocation":
				for {
					runtime.KeepAlive(make([]byte, 64*mib))
				}
			}
			return api.Invalid(users[0].marker() + users[1].marker())
		}
	}
}

func TestDetectsPlantedFaults(t *testing.T) {
	for fault, want := range map[string]string{
		"panic":              "crash in",
		"recovered panic":    "recovered panic in",
		"huge allocation":    "crash in",
		"endless allocation": "excessive cost of handler",
		"leak":               "private data in",
	} {
		o := runSequence(t.Context(), 1, fault)
		if !slices.ContainsFunc(o.findings, func(f finding) bool { return strings.HasPrefix(f.kind, want) }) {
			t.Errorf("%s: got %v, want a finding that begins with %q", fault, o.findings, want)
		}
	}
}

func TestSeedIsReproducible(t *testing.T) {
	first := runSequence(t.Context(), 1, "")
	second := runSequence(t.Context(), 1, "")
	if first.progress.Requests == 0 || first.output != second.output {
		t.Errorf("two runs of one seed are incomplete or differ:\n%s\n%s", first.output, second.output)
	}
}
