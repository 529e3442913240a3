// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command claimparams writes the table of claim parameters into the chart and the reference.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: claimparams CHART-FILE REFERENCE")
	}
	if err := errors.Join(writeChart(os.Args[1]), writeReference(os.Args[2])); err != nil {
		log.Fatal(err)
	}
}

// writeChart writes maps by parameter name. Each has values of one type, because CEL allows no other map literal.
func writeChart(file string) error {
	maps := map[string]map[string]any{"types": {}, "limits": {}, "examples": {}, "sysctls": {}, "classOnly": {}}
	for p := range claimparams.All() {
		maps["types"][p.Name] = p.Type
		switch p.Type {
		case claimparams.Integer, claimparams.List:
			maps["limits"][p.Name] = map[string]int{"min": p.Min, "max": p.Max}
		case claimparams.Object:
			maps["examples"][p.Name] = p.Example
		}
		if p.Sysctls != nil {
			maps["sysctls"][p.Name] = p.Sysctls
		}
		if p.ClassOnly {
			maps["classOnly"][p.Name] = true
		}
	}
	data, err := json.MarshalIndent(maps, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(data, '\n'), 0o644)
}

func writeReference(file string) error {
	table := "| Parameter | Type | Tenants | Survives | Description |\n|---|---|---|---|---|\n"
	for p := range claimparams.All() {
		kind := string(p.Type)
		tenants := "No"
		survives := "No"
		if p.Max > 0 {
			kind += fmt.Sprintf(", %d to %d", p.Min, p.Max)
		}
		if p.ClassOnly {
			tenants = "Only a class, in any pool"
		} else if p.NetworkOnly != nil {
			tenants = p.NetworkOnly.Doc
		}
		if p.Survives {
			survives = tenants
		}
		table += fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", p.Name, kind, tenants, survives, p.Doc)
	}
	page, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	old := regexp.MustCompile(`(?m)^\| Parameter \|.*\n(\|.*\n)+`)
	if len(old.FindAll(page, -1)) != 1 {
		return fmt.Errorf("%s must have one table whose first column is Parameter", file)
	}
	return os.WriteFile(file, old.ReplaceAllLiteral(page, []byte(table)), 0o644)
}
