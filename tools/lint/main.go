// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Lint runs staticcheck together with the analyzers of go vet and of this project. Staticcheck and go vet spend most of
// their time deriving facts about imported packages, and a single program does that only once. Flags, exit codes and
// staticcheck.conf work as in staticcheck.
package main

import (
	"os"
	"runtime/debug"

	"golang.org/x/tools/go/analysis/suite/vet"
	"honnef.co/go/tools/lintcmd"
	"honnef.co/go/tools/simple"
	"honnef.co/go/tools/staticcheck"
	"honnef.co/go/tools/stylecheck"
	"honnef.co/go/tools/unused"

	"github.com/cilium/networkdriver/tools/lint/dumps"
	"github.com/cilium/networkdriver/tools/lint/headers"
	"github.com/cilium/networkdriver/tools/lint/links"
)

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // most allocations stay live, so frequent collection gains little
	}
	cmd := lintcmd.NewCommand("lint")
	cmd.ParseFlags(os.Args[1:])
	cmd.AddBareAnalyzers(vet.Suite...)
	cmd.AddBareAnalyzers(dumps.Analyzer, headers.Analyzer, links.Analyzer, layerAnalyzer())
	cmd.AddAnalyzers(simple.Analyzers...)
	cmd.AddAnalyzers(staticcheck.Analyzers...)
	cmd.AddAnalyzers(stylecheck.Analyzers...)
	cmd.AddAnalyzers(unused.Analyzer)
	cmd.Run()
}
