// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// productDirs are the directories that hold the Go code of the released programs.
var productDirs = []string{"api", "cmd", "operator", "pkg"}

// product is what the Go code of the programs defines. The values of the maps are the defining files.
type product struct {
	flags, metrics, reasons map[string]string
	// texts holds all string literals, with concatenated literals joined.
	texts []string
	// identifiers holds all Go identifiers.
	identifiers map[string]bool
	// untaggedFields holds the exported struct fields that JSON output, such as a StateDB table, shows by their Go name.
	untaggedFields map[string]bool
}

// readProduct parses the programs' code. It finds flags, metrics and reasons by the form of their declarations, so the
// result does not depend on the names of files or packages.
func readProduct(t *testing.T) *product {
	t.Helper()
	p := newProduct()
	walkFiles(t, productDirs, func(path string) {
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return
		}
		if strings.HasPrefix(path, "pkg/testutils/") {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, path), nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		p.add(path, file)
	})
	return p
}

func newProduct() *product {
	return &product{
		flags: map[string]string{}, metrics: map[string]string{}, reasons: map[string]string{},
		identifiers: map[string]bool{}, untaggedFields: map[string]bool{},
	}
}

// walkFiles visits each file below the given directories, except test data. Paths are relative to the root.
func walkFiles(t *testing.T, dirs []string, visit func(path string)) {
	t.Helper()
	for _, dir := range dirs {
		require.NoError(t, filepath.WalkDir(filepath.Join(root, dir), func(path string, e fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case e.IsDir() && e.Name() == "testdata":
				return fs.SkipDir
			case !e.IsDir():
				visit(strings.TrimPrefix(filepath.ToSlash(path), root+"/"))
			}
			return nil
		}))
	}
}

var (
	flagDefiner = regexp.MustCompile(`^(Bool|String|StringArray|StringSlice|Int|Int32|Int64|Uint|Uint16|Uint64|Duration|Float32|Float64)(Var)?P?$`)
	metricName  = regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	metricHelp  = regexp.MustCompile(`^[A-Z0-9]\S* `)
	reasonValue = regexp.MustCompile(`^[A-Za-z]+$`)
)

// add records the definitions of one file.
func (p *product) add(path string, file *ast.File) {
	hasMetrics := slices.ContainsFunc(file.Imports, func(spec *ast.ImportSpec) bool {
		return strings.HasSuffix(spec.Path.Value, `/prometheus"`)
	})
	constants := map[string]ast.Expr{}
	var metrics []string
	metricPrefix := ""
	addReason := func(e ast.Expr) {
		if reason, ok := literal(e); ok && reasonValue.MatchString(reason) {
			p.reasons[reason] = path
		}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if e, ok := node.(ast.Expr); ok {
			if text, ok := literal(e); ok {
				p.texts = append(p.texts, text)
				if text == "networkdriver_operator" {
					metricPrefix = "operator_"
				}
			}
		}
		switch node := node.(type) {
		case *ast.Ident:
			p.identifiers[node.Name] = true
		case *ast.StructType:
			for _, field := range node.Fields.List {
				if field.Tag == nil && len(field.Names) == 1 && field.Names[0].IsExported() {
					p.untaggedFields[field.Names[0].Name] = true
				}
			}
		case *ast.ValueSpec:
			for i, value := range node.Values {
				constants[node.Names[i].Name] = value
				if strings.HasPrefix(strings.ToLower(node.Names[i].Name), "reason") {
					addReason(value)
				}
			}
		case *ast.CompositeLit:
			if name, ok := stringField(node, "Name"); ok && hasMetrics {
				if _, ok := stringField(node, "Subsystem"); ok {
					metrics = append(metrics, name)
				}
			}
		case *ast.CallExpr:
			method := calledName(node)
			_, isLocal := node.Fun.(*ast.Ident)
			switch {
			case method == "Eventf" && len(node.Args) > 3:
				addReason(node.Args[3])
			case flagDefiner.MatchString(method) && len(node.Args) >= 3:
				for _, arg := range node.Args[:2] {
					if name, ok := arg.(*ast.Ident); ok && constants[name.Name] != nil {
						arg = constants[name.Name]
					}
					if flag, ok := literal(arg); ok && flag != "" {
						p.flags["--"+flag] = path
						break
					}
				}
			case hasMetrics && isLocal && len(node.Args) >= 2: // a helper that takes a metric's name and help text
				name, _ := literal(node.Args[0])
				if help, _ := literal(node.Args[1]); metricName.MatchString(name) && metricHelp.MatchString(help) {
					metrics = append(metrics, name)
				}
			}
		}
		return true
	})
	for _, name := range metrics {
		p.metrics[metricPrefix+name] = path
	}
}

// literal returns the value of a string literal, or of a concatenation of string literals.
func literal(e ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		s, err := strconv.Unquote(e.Value)
		return s, e.Kind == token.STRING && err == nil
	case *ast.BinaryExpr:
		x, xOK := literal(e.X)
		y, yOK := literal(e.Y)
		return x + y, xOK && yOK && e.Op == token.ADD
	}
	return "", false
}

// stringField returns the string literal that a struct literal assigns to a field.
func stringField(value *ast.CompositeLit, name string) (string, bool) {
	for _, element := range value.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			if key, ok := pair.Key.(*ast.Ident); ok && key.Name == name {
				return literal(pair.Value)
			}
		}
	}
	return "", false
}

// calledName returns the name of the called function or method.
func calledName(call *ast.CallExpr) string {
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return f.Name
	case *ast.SelectorExpr:
		return f.Sel.Name
	}
	return ""
}

func TestProductFindsDefinitions(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package a
import "github.com/prometheus/client_golang/prometheus"
const reasonA, ReasonB, reasonInWords = "Up", "Down", "not a reason"
const flagName = "third-flag"
func f() {
	own.Int(flagName, 0, "Help")
	flags.Bool("first-flag", false, "Help")
	cmd.Flags().StringVarP(&v, "second-flag", "s", "", "Help")
	slog.String("key", "value")
	events.Eventf(a, nil, kind, "Sent", "Send", "%s")
	_ = prometheus.GaugeOpts{Subsystem: "networkdriver_operator", Name: "leader"}
	counter("writes_total", "Number of " + "writes.")
}`, 0)
	require.NoError(t, err)
	p := newProduct()
	p.add("a.go", file)
	require.Equal(t, map[string]string{"--first-flag": "a.go", "--second-flag": "a.go", "--third-flag": "a.go"}, p.flags)
	require.Equal(t, map[string]string{"operator_leader": "a.go", "operator_writes_total": "a.go"}, p.metrics)
	require.Equal(t, map[string]string{"Up": "a.go", "Down": "a.go", "Sent": "a.go"}, p.reasons)
	require.Contains(t, p.texts, "Number of writes.")
}
