package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"math/bits"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/tools/go/packages"
)

// element is one part of a format that is stored or sent: a field, a constant of a field's type, an RPC, or a key of
// cluster.toml.
type element struct {
	owner      string // the type that it belongs to, such as "job.Request"
	name       string // a field's number, or the name of a constant or an RPC
	definition string
	since      int // the cluster version that added it; 0 if it has no mark
}

// noFields is the definition of the element that stands for an empty message, so that its first field needs a mark too.
const noFields = "no fields"

// newValue is a constant that was added after the first release.
type newValue struct {
	name, value string // such as "job.Frozen" and "13"
	since       int
	isSingleBit bool
}

// formats describes the formats of a module.
type formats struct {
	elements  []element
	newValues map[string][]newValue // by type
	flagTypes map[string]bool       // the types with a constant of the form 1 << n
}

func (e element) key() string { return e.owner + " " + e.name }

// formatLister collects the elements of a module's formats.
type formatLister struct {
	formats    formats
	fieldTypes map[string]bool // the named types that fields have
}

// listFormats returns the formats of the given packages, apart from those under test/.
func listFormats(pkgs []*packages.Package) (*formats, error) {
	l := &formatLister{fieldTypes: map[string]bool{}, formats: formats{newValues: map[string][]newValue{}, flagTypes: map[string]bool{}}}
	var product []*packages.Package
	for _, pkg := range pkgs {
		if !strings.HasPrefix(pkg.PkgPath, "muster/test") && pkg.PkgPath != wirePackage {
			product = append(product, pkg)
		}
	}
	for _, pkg := range product {
		if err := l.addTaggedFields(pkg.Types); err != nil {
			return nil, err
		}
	}
	for _, pkg := range product {
		for _, file := range pkg.Syntax {
			if filepath.Base(pkg.Fset.File(file.Pos()).Name()) != outputFile {
				l.addFile(pkg.Types, file)
			}
		}
	}
	return &l.formats, nil
}

func (l *formatLister) add(owner, name, definition string, since int) {
	l.formats.elements = append(l.formats.elements, element{owner, name, definition, since})
}

func shortPath(pkg *types.Package) string { return strings.TrimPrefix(pkg.Path(), "muster/") }

func typeName(t types.Type) string { return types.TypeString(types.Unalias(t), shortPath) }

func (l *formatLister) addTaggedFields(pkg *types.Package) error {
	for name, st := range structsWithTag(pkg, "wire") {
		fields, err := collectFields(st, "")
		if err != nil {
			return fmt.Errorf("type %s.%s: %w", pkg.Path(), name, err)
		}
		for _, f := range fields {
			definition := f.path + " " + typeName(f.typ)
			if _, isNamed := f.typ.(*types.Named); isNamed && !isStruct(f.typ) {
				definition += " " + typeName(f.typ.Underlying())
			}
			l.add(shortPath(pkg)+"."+name, strconv.Itoa(f.number), definition, f.since)
			l.noteFieldType(f.typ)
		}
	}
	for name, st := range structsWithTag(pkg, "protobuf", "toml") {
		for i := range st.NumFields() {
			tag := reflect.StructTag(st.Tag(i))
			if key := tag.Get("toml"); key != "" {
				since, _ := strconv.Atoi(tag.Get("since")) // 0 if it is missing
				l.add(shortPath(pkg)+"."+name, key, fmt.Sprintf("key with default %q", tag.Get("default")), since)
				if value := tag.Get("recommended"); value != "" { // version 2 introduced the choice of defaults
					l.add(shortPath(pkg)+"."+name, key+"/recommended", fmt.Sprintf("default %q", value), max(since, 2))
				}
			} else {
				l.noteFieldType(st.Field(i).Type())
			}
		}
	}
	return nil
}

func (l *formatLister) noteFieldType(t types.Type) {
	l.fieldTypes[typeName(t)] = true
	if container, ok := t.Underlying().(interface{ Elem() types.Type }); ok {
		l.fieldTypes[typeName(container.Elem())] = true
	}
}

func (l *formatLister) addFile(pkg *types.Package, file *ast.File) {
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Name.Name == "Code" && decl.Recv != nil && decl.Type.Params.NumFields() == 1 {
				receiver := strings.TrimPrefix(types.ExprString(decl.Recv.List[0].Type), "*")
				l.addCodedFields(shortPath(pkg)+"."+receiver, decl.Body, 0)
				if len(decl.Body.List) == 0 {
					l.add(shortPath(pkg)+"."+receiver, "0", noFields, 0)
				}
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					l.addProtobufFields(pkg, spec)
					l.addProtobufRPCs(pkg, spec)
				case *ast.ValueSpec:
					l.addValues(pkg, spec, markOf(decl.Doc, spec.Doc, spec.Comment))
				}
			}
		}
	}
}

// addCodedFields adds the fields that a hand-written Code method visits: the calls with a number before the value.
func (l *formatLister) addCodedFields(owner string, body ast.Node, since int) {
	ast.Inspect(body, func(node ast.Node) bool {
		call, ok := node.(*ast.CallExpr)
		if !ok || len(call.Args) < 2 {
			return true
		}
		function := types.ExprString(call.Fun)
		if strings.HasSuffix(function, ".Since") {
			l.addCodedFields(owner, call.Args[len(call.Args)-1], intValue(call.Args[0]))
			return false
		}
		if receiver, codec, ok := strings.Cut(function, "."); ok && (receiver == "wire" || len(call.Args) == 2) {
			if number := intValue(call.Args[len(call.Args)-2]); number != 0 {
				l.add(owner, strconv.Itoa(number), codec, since)
			}
		}
		return true
	})
}

// intValue returns the value of an integer literal, and 0 for any other expression.
func intValue(e ast.Expr) int {
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.INT {
		return 0
	}
	n, _ := strconv.Atoi(literal.Value)
	return n
}

// addProtobufFields adds the fields of a generated message. Those of a oneof are in types such as Message_Field.
func (l *formatLister) addProtobufFields(pkg *types.Package, spec *ast.TypeSpec) {
	st, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	message, _, _ := strings.Cut(spec.Name.Name, "_")
	for _, f := range st.Fields.List {
		if f.Tag == nil {
			continue
		}
		if parts := strings.Split(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("protobuf"), ","); len(parts) > 1 {
			definition := f.Names[0].Name + " " + types.ExprString(f.Type)
			l.add(shortPath(pkg)+"."+message, parts[1], definition, markOf(f.Doc, f.Comment))
		}
	}
}

// addProtobufRPCs adds the methods of a generated gRPC client.
func (l *formatLister) addProtobufRPCs(pkg *types.Package, spec *ast.TypeSpec) {
	client, ok := spec.Type.(*ast.InterfaceType)
	if !ok || pkg.Name() != "pb" || !strings.HasSuffix(spec.Name.Name, "Client") {
		return
	}
	for _, m := range client.Methods.List {
		l.add(shortPath(pkg)+"."+spec.Name.Name, m.Names[0].Name, types.ExprString(m.Type), markOf(m.Doc))
	}
}

// addValues adds the exported constants that fields can hold, and the declarations of RPCs.
func (l *formatLister) addValues(pkg *types.Package, spec *ast.ValueSpec, since int) {
	for i, name := range spec.Names {
		switch object := pkg.Scope().Lookup(name.Name).(type) {
		case *types.Const:
			named, isNamed := object.Type().(*types.Named)
			if isNamed && named.Obj().Pkg() == pkg && object.Exported() && l.fieldTypes[typeName(named)] && shortPath(pkg) != "internal/version" {
				l.addConstant(object, spec, since)
			}
		case *types.Var:
			if strings.HasPrefix(typeName(object.Type()), "api.Method[") && i < len(spec.Values) {
				l.add("api.Method", rpcName(spec.Values[i]), typeName(object.Type()), since)
			}
		}
	}
}

func (l *formatLister) addConstant(c *types.Const, spec *ast.ValueSpec, since int) {
	owner, value := typeName(c.Type()), c.Val().ExactString()
	l.add(owner, c.Name(), value, since)
	for _, e := range spec.Values {
		if shift, ok := e.(*ast.BinaryExpr); ok && shift.Op == token.SHL && intValue(shift.X) == 1 {
			l.formats.flagTypes[owner] = true
		}
	}
	if since != 0 {
		n, _ := constant.Uint64Val(constant.ToInt(c.Val())) // 0 for a string
		l.formats.newValues[owner] = append(l.formats.newValues[owner], newValue{c.Pkg().Name() + "." + c.Name(), value, since, bits.OnesCount64(n) == 1})
	}
}

// rpcName returns the Name in the literal that declares an RPC.
func rpcName(declaration ast.Expr) string {
	name := types.ExprString(declaration)
	ast.Inspect(declaration, func(node ast.Node) bool {
		if pair, ok := node.(*ast.KeyValueExpr); ok && types.ExprString(pair.Key) == "Name" {
			name = strings.Trim(types.ExprString(pair.Value), `"`)
		}
		return true
	})
	return name
}

var mark = regexp.MustCompile(`[Ss]ince\s+version\s+(\d+)`)

// markOf returns the version in the last of the comments that says "since version N", or 0.
func markOf(comments ...*ast.CommentGroup) (since int) {
	for _, comment := range comments {
		if match := mark.FindStringSubmatch(comment.Text()); match != nil {
			since, _ = strconv.Atoi(match[1])
		}
	}
	return since
}
