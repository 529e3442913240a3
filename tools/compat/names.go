// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const chartDir = "install/helm/cilium-network-driver"

// findNames returns the sorted names that users depend on, each as "KIND NAME".
func findNames(ctx context.Context, repository string) ([]string, error) {
	commands, err := commandNames(ctx, repository)
	if err != nil {
		return nil, err
	}
	values, err := helmValueNames(repository)
	if err != nil {
		return nil, err
	}
	metrics, err := metricNames()
	if err != nil {
		return nil, err
	}
	scanned, err := scanPrograms(ctx, repository)
	if err != nil {
		return nil, err
	}
	ofClientGo := []string{"reason LeaderElection", "reason LeaderElection in cilium-operator"}
	names := slices.Concat(commands, values, metrics, scanned, ofClientGo)
	slices.Sort(names)
	return slices.Compact(names), nil
}

// withoutFlags are the programs that a container runtime calls with a fixed protocol.
var withoutFlags = []string{"amd-host-device", "networkdriver-hook"}

// commandNames builds the programs, and reads their commands and flags from their help.
func commandNames(ctx context.Context, repository string) ([]string, error) {
	bin, err := os.MkdirTemp("", "compat")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(bin)
	if _, err := output(ctx, repository, "go", "build", "-ldflags=-s -w", "-o", bin+"/", "./cmd/..."); err != nil {
		return nil, err
	}
	programs, err := os.ReadDir(bin)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, program := range programs {
		names = append(names, "command "+program.Name())
		if slices.Contains(withoutFlags, program.Name()) {
			continue
		}
		found, err := namesInHelp(ctx, bin, []string{program.Name()})
		if err != nil {
			return nil, err
		}
		names = append(names, found...)
	}
	return names, nil
}

var flagLine = regexp.MustCompile(`^  (?:(-\w), |    )(--[\w.-]+)`)

// namesInHelp returns the flags of a Cobra command, and its subcommands with their flags.
func namesInHelp(ctx context.Context, bin string, command []string) ([]string, error) {
	help, err := output(ctx, bin, filepath.Join(bin, command[0]), slices.Concat(command[1:], []string{"--help"})...)
	if err != nil {
		return nil, err
	}
	if strings.Contains(help, " options\" for ") {
		shared, err := sharedFlags(ctx, bin, command)
		if err != nil {
			return nil, err
		}
		help += "\nShared Flags:\n" + shared
	}
	var names []string
	path := strings.Join(command, " ")
	section := ""
	for line := range strings.SplitSeq(help, "\n") {
		switch flag := flagLine.FindStringSubmatch(line); {
		case !strings.HasPrefix(line, "  "):
			section = line
		case strings.HasSuffix(section, "Flags:") && flag != nil && flag[2] != "--help":
			names = append(names, "flag "+path+" "+flag[2])
			if flag[1] != "" {
				names = append(names, "flag "+path+" "+flag[1])
			}
		case strings.HasSuffix(section, "Commands:"):
			sub := strings.Fields(line)[0]
			if sub == "help" || sub == "completion" { // Cobra adds these two.
				continue
			}
			found, err := namesInHelp(ctx, bin, slices.Concat(command, []string{sub}))
			if err != nil {
				return nil, err
			}
			names = append(append(names, "command "+path+" "+sub), found...)
		}
	}
	return names, nil
}

// sharedFlags returns the flags that a program lists only in its command "options", as kubectl does. It fails unless
// the command accepts all of them.
func sharedFlags(ctx context.Context, bin string, command []string) (string, error) {
	program := filepath.Join(bin, command[0])
	usage, err := output(ctx, bin, program, "options")
	if err != nil {
		return "", err
	}
	args := slices.Concat(command[1:], []string{"--help"})
	for line := range strings.SplitSeq(usage, "\n") {
		if flag := flagLine.FindStringSubmatch(line); flag != nil {
			args = append(args, flag[2]+"=false") // both string and boolean flags accept this value
		}
	}
	_, err = output(ctx, bin, program, args...)
	return usage, err
}

// valueSchema is the part of a JSON schema that names values.
type valueSchema struct {
	Properties map[string]valueSchema `json:"properties"`
	Items      *valueSchema           `json:"items"`
	Enum       []any                  `json:"enum"`
}

// UnmarshalJSON also accepts true and false, which are valid schemas that name no values.
func (s *valueSchema) UnmarshalJSON(data []byte) error {
	if string(data) == "true" || string(data) == "false" {
		return nil
	}
	type fields valueSchema
	return json.Unmarshal(data, (*fields)(s))
}

// helmValueNames returns the values that the chart's schema accepts.
func helmValueNames(repository string) ([]string, error) {
	data, err := os.ReadFile(filepath.Join(repository, chartDir, "values.schema.json"))
	if err != nil {
		return nil, err
	}
	var schema valueSchema
	if err := json.Unmarshal(data, &schema); err != nil {
		return nil, fmt.Errorf("decode the chart's values.schema.json: %w", err)
	}
	return schema.names("helm-value "), nil
}

func (s valueSchema) names(path string) []string {
	var names []string
	for _, value := range s.Enum {
		names = append(names, fmt.Sprint(path, "=", value))
	}
	for name, property := range s.Properties {
		names = append(append(names, path+"."+name), property.names(path+"."+name)...)
	}
	if s.Items != nil {
		names = append(names, s.Items.names(path+"[]")...)
	}
	return names
}

var (
	routePattern  = regexp.MustCompile(`^(GET|POST|PUT|PATCH|DELETE) /\S*$`)
	reasonPattern = regexp.MustCompile(`^[A-Za-z]+$`)
	// reasonContext matches the names of the constants and functions that define or use condition types and reasons.
	reasonContext = regexp.MustCompile(`(?i)reason|condition|^cause|^summary$|^eventf?$`)
	// conditionReader matches the functions that only look a condition up.
	conditionReader = regexp.MustCompile(`^(Find|Is)`)
)

// ownFiles is a template for "go list" that prints the Go files of the main module's packages.
const ownFiles = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`

// scanPrograms returns the HTTP routes and the reasons of conditions and events. No registry lists them, so it scans
// the files that the agent and the operator are built from. It also returns each reason with its program, because both
// may use the same word.
func scanPrograms(ctx context.Context, repository string) ([]string, error) {
	var names []string
	for _, program := range []string{"cilium-agent", "cilium-operator"} {
		files, err := output(ctx, repository, "go", "list", "-deps", "-f", ownFiles, "./cmd/"+program)
		if err != nil {
			return nil, err
		}
		for path := range strings.SplitSeq(strings.TrimSpace(files), "\n") {
			// Package diagnosis only reads reasons.
			if filepath.Base(filepath.Dir(path)) == "diagnosis" {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			names = append(names, namesInFile(file, program)...)
		}
	}
	return names, nil
}

// namesInFile recognizes a reason by the code around it.
func namesInFile(file *ast.File, program string) (names []string) {
	ast.PreorderStack(file, nil, func(node ast.Node, parents []ast.Node) bool {
		literal, ok := node.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			return true
		}
		switch text, _ := strconv.Unquote(literal.Value); {
		case routePattern.MatchString(text):
			names = append(names, "route "+text)
		case reasonPattern.MatchString(text) && text != strings.ToLower(text) &&
			reasonContext.MatchString(contextName(parents)):
			names = append(names, "reason "+text, "reason "+text+" in "+program)
		}
		return true
	})
	return names
}

// contextName returns the name of the constant or field that a literal is the value of, of the method that it is
// passed to, or of the function that returns it.
func contextName(parents []ast.Node) string {
	switch parent := parents[len(parents)-1].(type) {
	case *ast.ValueSpec:
		return parent.Names[0].Name
	case *ast.KeyValueExpr:
		if key, ok := parent.Key.(*ast.Ident); ok && key.Name == "Reason" {
			return key.Name
		}
	case *ast.CallExpr:
		if method, ok := parent.Fun.(*ast.SelectorExpr); ok && !conditionReader.MatchString(method.Sel.Name) {
			return method.Sel.Name
		}
	case *ast.ReturnStmt:
		if function, ok := parents[1].(*ast.FuncDecl); ok {
			return function.Name.Name
		}
	}
	return ""
}
