// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package goapi describes the exported Go API of a module as text, and compares two descriptions with apidiff.
//
// apidiff compares one package at a time, and it compares types of other packages by name only. It would therefore miss
// a method that is removed from an internal type behind an alias, and it would report a type that only moved. To avoid
// both, a description is a single Go package without imports. It declares every exported name of the public packages,
// and every type that those names lead to.
//
// Names in a description include the package path: pkg/nic.State becomes Pkg_nic__State. A type that a program cannot
// name is unexported in the description, so apidiff lets it be renamed. A type of another module is an empty stub.
package goapi

import (
	"cmp"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

const (
	header     = "// The exported Go API, written by tools/compat. See tools/compat/goapi for the format.\npackage api\n\n"
	stubPrefix = "Ext_"
)

var nonIdentifier = regexp.MustCompile(`[^A-Za-z0-9]`)

// API is the exported API of a module.
type API struct {
	// Description is the text that a baseline stores.
	Description string
	// supported has the description's names that a program can reach without a deprecated package.
	supported map[string]bool
	// promoted has each TYPE.MEMBER that comes from an exported embedded type, which the description declares too.
	promoted map[string]bool
}

// Describe returns the API of the importable packages that match the patterns in the module at dir.
func Describe(dir string, patterns ...string) (API, error) {
	config := &packages.Config{
		Dir: dir, Mode: packages.NeedName | packages.NeedFiles | packages.NeedTypes | packages.NeedModule,
	}
	loaded, err := packages.Load(config, patterns...)
	if err != nil {
		return API{}, fmt.Errorf("load the packages in %s: %w", dir, err)
	}
	d := describer{
		public: map[string]bool{}, declarations: map[string]string{}, aliases: map[types.Object]types.Object{},
		promoted: map[string]bool{},
	}
	var public []*packages.Package
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return API{}, fmt.Errorf("load package %s: %w", p.PkgPath, p.Errors[0])
		}
		if p.Name != "main" && !strings.Contains(p.PkgPath+"/", "/internal/") {
			d.module, d.public[p.PkgPath] = p.Module.Path, true
			public = append(public, p)
		}
	}
	if len(public) == 0 {
		return API{}, errors.New("no importable package matches " + strings.Join(patterns, " "))
	}
	var supported, deprecated []types.Object
	for _, p := range public {
		exported := &supported
		if slices.ContainsFunc(p.GoFiles, deprecatesPackage) {
			exported = &deprecated
		}
		for _, name := range p.Types.Scope().Names() {
			if object := p.Types.Scope().Lookup(name); object.Exported() {
				*exported = append(*exported, d.resolveGenericAlias(object))
			}
		}
	}
	api := API{supported: map[string]bool{}, promoted: d.promoted}
	for _, object := range supported {
		d.declare(object)
	}
	for name := range d.declarations {
		api.supported[name] = true
	}
	for _, object := range deprecated {
		d.declare(object)
	}
	text := []string{header}
	for _, name := range slices.Sorted(maps.Keys(d.declarations)) {
		text = append(text, d.declarations[name], "\n")
	}
	api.Description = strings.Join(text, "")
	return api, nil
}

// deprecatesPackage reports whether the package comment of a Go file has a deprecation notice.
func deprecatesPackage(path string) bool {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.PackageClauseOnly|parser.ParseComments)
	return err == nil && strings.Contains("\n"+file.Doc.Text(), "\nDeprecated: ")
}

type describer struct {
	module       string
	public       map[string]bool   // by package path
	declarations map[string]string // by name in the description
	// aliases maps a generic type of an internal package to its public alias.
	aliases map[types.Object]types.Object
	// promoted becomes the field of [API].
	promoted map[string]bool
}

// resolveGenericAlias returns the internal type that a generic alias forwards to, or else the object itself. apidiff
// cannot follow a generic alias, so the description declares that type under the name of the alias.
func (d *describer) resolveGenericAlias(object types.Object) types.Object {
	alias, ok := object.Type().(*types.Alias)
	if !ok || alias.TypeParams().Len() == 0 {
		return object
	}
	target, ok := alias.Rhs().(*types.Named)
	if !ok || !strings.Contains(target.Obj().Pkg().Path(), "/internal/") ||
		!slices.EqualFunc(slices.Collect(target.TypeArgs().Types()), slices.Collect(alias.TypeParams().TypeParams()),
			func(arg types.Type, param *types.TypeParam) bool { return arg == param }) {
		return object
	}
	d.aliases[target.Obj()] = object
	return target.Obj()
}

// declare adds the object to the description, and returns its name there.
func (d *describer) declare(object types.Object) string {
	if object.Pkg() == nil { // error or comparable
		return object.Name()
	}
	visible := cmp.Or(d.aliases[object], object)
	path, own := strings.CutPrefix(visible.Pkg().Path(), d.module+"/")
	name := nonIdentifier.ReplaceAllString(path, "_") + "__" + visible.Name()
	switch {
	case !own:
		name = stubPrefix + name
	case d.public[visible.Pkg().Path()] && visible.Exported():
		name = strings.ToUpper(name[:1]) + name[1:]
	}
	if _, declared := d.declarations[name]; declared {
		return name
	}
	d.declarations[name] = "" // ends the recursion of a type that refers to itself
	if own {
		d.declarations[name] = d.declaration(name, object)
	} else {
		d.declarations[name] = stub(name, object.Type().(*types.Named))
	}
	return name
}

func (d *describer) declaration(name string, object types.Object) string {
	switch object := object.(type) {
	case *types.Const:
		if basic, ok := object.Type().(*types.Basic); !ok || basic.Info()&types.IsUntyped == 0 {
			name += " " + d.expr(object.Type())
		}
		return "const " + name + " = " + object.Val().ExactString()
	case *types.Var:
		return "var " + name + " " + d.expr(object.Type())
	case *types.Func:
		return "func " + name + d.typeParams(object.Signature().TypeParams()) + d.signature(object.Signature())
	}
	if alias, ok := object.Type().(*types.Alias); ok {
		return "type " + name + d.typeParams(alias.TypeParams()) + " = " + d.expr(alias.Rhs())
	}
	named := object.Type().(*types.Named)
	head := "type " + name + d.typeParams(named.TypeParams()) + " "
	switch underlying := named.Underlying().(type) {
	case *types.Interface:
		return head + block("interface", d.interfaceElements(underlying))
	case *types.Struct:
		d.notePromoted(name, named, underlying)
		return head + block("struct", d.fields(named, underlying)) + d.methods(name, named)
	default:
		return head + d.expr(underlying) + d.methods(name, named)
	}
}

func (d *describer) notePromoted(name string, named *types.Named, s *types.Struct) {
	members := fieldNames(s, map[*types.Struct]bool{})
	for method := range types.NewMethodSet(types.NewPointer(named)).Methods() {
		members = append(members, method.Obj().Name())
	}
	for _, member := range members {
		if _, index, _ := types.LookupFieldOrMethod(named, true, nil, member); len(index) > 1 {
			d.promoted[name+"."+member] = s.Field(index[0]).Exported()
		}
	}
}

// stub declares a type of another module. It keeps only what is needed to use the type in constants and constraints.
func stub(name string, named *types.Named) string {
	if params := typeParamNames(named.TypeParams()); params != "" {
		name += "[" + params + " any]"
	}
	switch underlying := named.Underlying().(type) {
	case *types.Basic:
		return "type " + name + " " + underlying.Name()
	case *types.Interface:
		return "type " + name + " interface{}"
	default:
		return "type " + name + " struct{}"
	}
}

// fields lists the exported fields. A field of an embedded struct gets a prefix, because a struct literal cannot set it.
func (d *describer) fields(named *types.Named, s *types.Struct) []string {
	var lines []string
	for _, name := range fieldNames(s, map[*types.Struct]bool{}) {
		object, index, _ := types.LookupFieldOrMethod(named, true, nil, name)
		if field, ok := object.(*types.Var); ok {
			if len(index) > 1 {
				name = "Promoted_" + name
			}
			lines = append(lines, name+" "+d.expr(field.Type()))
		}
	}
	if !types.Comparable(named) {
		lines = append(lines, "notComparable func()")
	}
	return lines
}

// fieldNames returns the sorted names of the exported fields of the struct and of the structs that it embeds.
func fieldNames(s *types.Struct, seen map[*types.Struct]bool) []string {
	seen[s] = true
	var names []string
	for field := range s.Fields() {
		if field.Exported() {
			names = append(names, field.Name())
		}
		t := field.Type().Underlying()
		if pointer, ok := t.(*types.Pointer); ok {
			t = pointer.Elem().Underlying()
		}
		if inner, ok := t.(*types.Struct); ok && field.Embedded() && !seen[inner] {
			names = append(names, fieldNames(inner, seen)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// methods declares the exported methods of the type, including promoted ones.
func (d *describer) methods(name string, named *types.Named) string {
	if params := typeParamNames(named.TypeParams()); params != "" {
		name += "[" + params + "]"
	}
	var text strings.Builder
	ofValue := types.NewMethodSet(named)
	for method := range types.NewMethodSet(types.NewPointer(named)).Methods() {
		if !method.Obj().Exported() {
			continue
		}
		receiver := name
		if ofValue.Lookup(nil, method.Obj().Name()) == nil {
			receiver = "*" + name
		}
		fmt.Fprintf(&text, "\nfunc (%s) %s%s", receiver, method.Obj().Name(), d.signature(method.Type().(*types.Signature)))
	}
	return text.String()
}

func (d *describer) interfaceElements(iface *types.Interface) []string {
	var lines []string
	for embedded := range iface.EmbeddedTypes() {
		if inner, ok := embedded.Underlying().(*types.Interface); !ok || !inner.IsMethodSet() {
			lines = append(lines, d.expr(embedded))
		}
	}
	sealed := false
	for method := range iface.Methods() {
		if method.Exported() {
			lines = append(lines, method.Name()+d.signature(method.Signature()))
		} else {
			sealed = true
		}
	}
	if sealed {
		lines = append(lines, "unexported()")
	}
	return lines
}

// expr returns a type expression without aliases, and declares the named types in it.
func (d *describer) expr(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if t.TypeArgs().Len() == 0 {
			return d.declare(t.Obj())
		}
		var args []string
		for arg := range t.TypeArgs().Types() {
			args = append(args, d.expr(arg))
		}
		return d.declare(t.Obj()) + "[" + strings.Join(args, ", ") + "]"
	case *types.TypeParam:
		return fmt.Sprint("T", t.Index())
	case *types.Pointer:
		return "*" + d.expr(t.Elem())
	case *types.Slice:
		return "[]" + d.expr(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), d.expr(t.Elem()))
	case *types.Map:
		return "map[" + d.expr(t.Key()) + "]" + d.expr(t.Elem())
	case *types.Chan:
		keyword := map[types.ChanDir]string{types.SendRecv: "chan", types.SendOnly: "chan<-", types.RecvOnly: "<-chan"}
		return keyword[t.Dir()] + " (" + d.expr(t.Elem()) + ")"
	case *types.Signature:
		return "func" + d.signature(t)
	case *types.Interface:
		return "interface{" + strings.Join(d.interfaceElements(t), "; ") + "}"
	case *types.Struct:
		var fields []string
		for field := range t.Fields() {
			fields = append(fields, field.Name()+" "+d.expr(field.Type()))
		}
		return "struct{" + strings.Join(fields, "; ") + "}"
	case *types.Union:
		var terms []string
		for term := range t.Terms() {
			text := d.expr(term.Type())
			if term.Tilde() {
				text = "~" + text
			}
			terms = append(terms, text)
		}
		return strings.Join(terms, " | ")
	default:
		return t.String()
	}
}

func (d *describer) signature(s *types.Signature) string {
	list := func(tuple *types.Tuple) (items []string) {
		for v := range tuple.Variables() {
			items = append(items, d.expr(v.Type()))
		}
		return items
	}
	params, results := list(s.Params()), list(s.Results())
	if last := len(params) - 1; s.Variadic() {
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}
	text := "(" + strings.Join(params, ", ") + ")"
	switch len(results) {
	case 0:
		return text
	case 1:
		return text + " " + results[0]
	default:
		return text + " (" + strings.Join(results, ", ") + ")"
	}
}

func (d *describer) typeParams(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var params []string
	for param := range list.TypeParams() {
		params = append(params, d.expr(param)+" "+d.expr(param.Constraint()))
	}
	return "[" + strings.Join(params, ", ") + "]"
}

func typeParamNames(list *types.TypeParamList) string {
	var names []string
	for i := range list.Len() {
		names = append(names, fmt.Sprint("T", i))
	}
	return strings.Join(names, ", ")
}

func block(keyword string, lines []string) string {
	if len(lines) == 0 {
		return keyword + "{}"
	}
	return keyword + " {\n\t" + strings.Join(lines, "\n\t") + "\n}"
}
