package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

const releasedSource = `package p
type State uint8
const (
	Pending State = iota
	Running
	// constants
)
type Job struct {
	Name  string 'wire:"1"'
	State State  'wire:"2"'
	// fields
}
type Command_Ping struct {
	Ping bool 'protobuf:"varint,2,opt,name=ping,oneof"'
}
type coder interface {
	String(int, *string)
	Since(int, string, func())
}
type row struct{ a, b string }
func (r *row) Code(c coder) {
	c.String(1, &r.a)
	// calls
}
type tick struct{ a string }
func (t *tick) Code(c coder) {}
type timers struct {
	KillWait int 'toml:"kill_wait" default:"30"'
	// keys
}
type Status int32
const StatusOK Status = 0
type Chunk struct {
	Status Status 'protobuf:"varint,1,opt,name=status"'
}
// types
`

// formatsOf type-checks a package, in which ' stands for a backquote.
func formatsOf(t *testing.T, source string) (*types.Package, *formats, error) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", strings.ReplaceAll(source, "'", "`"), parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("p", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	all, err := listFormats([]*packages.Package{{PkgPath: "p", Fset: fset, Types: pkg, Syntax: []*ast.File{file}}})
	return pkg, all, err
}

func elementsOf(t *testing.T, source string) []element {
	t.Helper()
	_, all, err := formatsOf(t, source)
	if err != nil {
		t.Fatal(err)
	}
	return all.elements
}

func TestRelease_AllowsOnlyMarkedAdditions(t *testing.T) {
	released, err := parseRelease(string(newRelease(1, elementsOf(t, releasedSource)).encode()))
	if err != nil {
		t.Fatal(err)
	}
	const nodeCommand = `type Command_Trim struct { Trim bool 'protobuf:"varint,3,opt,name=trim,oneof"'`
	for _, tt := range []struct{ name, old, new, want string }{
		{"no change", "", "", ""},
		{"marked field", "// fields", `Project string 'wire:"3,since=2"'`, ""},
		{"marked constant", "// constants", "Frozen // since version 2", ""},
		{"marked protobuf field", "// types", nodeCommand + " // since version 2\n}", ""},
		{"marked call", "// calls", `c.Since(2, "b", func() { c.String(2, &r.b) })`, ""},
		{"new type", "// types", `type Project struct { Name string 'wire:"1"' }`, ""},
		{"unmarked field", "// fields", `Project string 'wire:"3"'`, "p.Job 3 (Project string) is added without a version"},
		{"field marked as released", "// fields", `Project string 'wire:"3,since=1"'`, "added without a version"},
		{"unsupported mark", "// fields", `Project string 'wire:"3,since=3"'`, "raise version.Newest"},
		{"unmarked constant", "// constants", "Frozen", "p.State Frozen (2) is added without a version"},
		{"unmarked protobuf field", "// types", nodeCommand + "}", "p.Command 3 (Trim bool) is added without a version"},
		{"unmarked call", "// calls", "c.String(2, &r.b)", "p.row 2 (String) is added without a version"},
		{"marked field of an empty message", "coder) {}", `coder) { c.Since(2, "a", func() { c.String(1, &t.a) }) }`, ""},
		{"unmarked field of an empty message", "coder) {}", "coder) { c.String(1, &t.a) }", "p.tick 1 (String) is added without a version"},
		{"unmarked protobuf constant", "// types", "const StatusBusy Status = 1", "p.Status StatusBusy (1) is added without a version"},
		{"marked key", "// keys", `TTL int 'toml:"ttl" since:"2"'`, ""},
		{"unmarked key", "// keys", `TTL int 'toml:"ttl"'`, "p.timers ttl (key"},
		{"renamed key", "kill_wait", "kill_delay", "p.timers kill_wait was released as"},
		{"changed default", `default:"30"`, `default:"60"`, `is now key with default "60"`},
		{"removed field", `Name  string 'wire:"1"'`, "", "p.Job 1 was released as Name string, and is now missing"},
		{"changed type", "Name  string", "Name []string", "is now Name []string"},
		{"changed underlying type", "type State uint8", "type State int8", "p.Job 2 was released as"},
		{"marked afterwards", `wire:"1"`, `wire:"1,since=2"`, "is now Name string, since version 2"},
		{"renumbered constant", "\tRunning", "Frozen // since version 2\nRunning", "p.State Running was released as 1, and is now 2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := released.check(elementsOf(t, strings.Replace(releasedSource, tt.old, tt.new, 1)), 2)
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got error %v, want %q", err, tt.want)
			}
		})
	}
}
