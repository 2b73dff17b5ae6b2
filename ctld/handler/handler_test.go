package handler

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/api"
	"muster/ctld/service"
)

// declaredNames returns the names of the RPCs that a source file declares.
func declaredNames(t *testing.T, path string) (names []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		if field, ok := node.(*ast.KeyValueExpr); ok && field.Key.(*ast.Ident).Name == "Name" {
			name, err := strconv.Unquote(field.Value.(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, name)
		}
	}
	return names
}

func TestEveryDeclaredMethodHasOneHandler(t *testing.T) {
	declared := slices.Concat(declaredNames(t, "../../api/methods.go"), declaredNames(t, "../../api/viewrpc/viewrpc.go"))
	var served []string
	for _, m := range Methods() {
		served = append(served, m.Name)
	}
	for _, m := range api.Methods() {
		if m.ServedByAgent {
			served = append(served, m.Name)
		}
	}
	slices.Sort(declared)
	slices.Sort(served)
	if diff := cmp.Diff(slices.Compact(declared), served); diff != "" {
		t.Errorf("RPCs (-declared +served):\n%s", diff)
	}
}

func TestAgentsAndControllersAgreeOnMethods(t *testing.T) {
	for _, m := range Methods() {
		known := api.LookUpMethod(m.Name)
		if isView := m.NewRequest == nil; isView && !strings.HasPrefix(m.Name, api.ViewPrefix) {
			t.Errorf("the name of view %s does not begin with %s", m.Name, api.ViewPrefix)
		} else if !isView && known != m.MethodInfo {
			t.Errorf("agents know %s as %+v, want %+v; is it in the list in api/methods.go?", m.Name, known, m.MethodInfo)
		}
	}
}

func TestMethodPropertiesAreConsistent(t *testing.T) {
	for problem, applies := range map[string]func(service.Method) bool{
		// Authorization takes LeaderOnly to mean that root may be writing.
		"is a write that any host may send to a follower": func(m service.Method) bool { return !m.ReadOnly && !m.LeaderOnly && !m.ControllersOnly },
		"is for gateways only but allows tokens":          func(m service.Method) bool { return m.GatewaysOnly && m.AllowsTokens },
		"is for controllers only but allows tokens":       func(m service.Method) bool { return m.ControllersOnly && m.AllowsTokens },
		"is interactive but allows tokens":                func(m service.Method) bool { return m.Interactive && m.AllowsTokens },
		"is a write with properties of a read": func(m service.Method) bool {
			return !m.ReadOnly && (m.Read != api.ReadLocal || m.WithoutQuorum || m.Public || m.OwnerOnly)
		},
		"is a long poll on a shared stream": func(m service.Method) bool { return m.LongPoll && m.Multiplexed },
	} {
		for _, m := range Methods() {
			if applies(m) {
				t.Errorf("%s %s", m.Name, problem)
			}
		}
	}
}
