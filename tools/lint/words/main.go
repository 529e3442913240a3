// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command words reports the words that this project replaces with standard terms. It checks the name and the text of
// each file, including the words inside identifiers. Run it from the root of the repository:
//
//	words $(git ls-files)
//
// The exit status is 1 if there is a finding, and 2 if a file cannot be read.
package main

import (
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run checks the named files and returns the exit status.
func run(files []string, stdout, stderr io.Writer) int {
	if len(files) == 0 {
		fmt.Fprintln(stderr, "usage: words FILE...")
		return 2
	}
	status := 0
	for _, file := range files {
		name := filepath.ToSlash(filepath.Clean(file))
		if !isChecked(name) {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			fmt.Fprintln(stderr, "words:", err)
			status = 2
			continue
		}
		for _, f := range find(name) {
			fmt.Fprintf(stdout, "%s:1: %q in the file name: write %s\n", name, f.phrase, f.instead)
			status = max(status, 1)
		}
		for _, f := range find(string(text)) {
			fmt.Fprintf(stdout, "%s:%d: %q: write %s\n", name, f.line, f.phrase, f.instead)
			status = max(status, 1)
		}
	}
	return status
}

var checkedExtensions = []string{".go", ".md", ".yaml", ".yml", ".sh", ".txtar", ".tpl", ".tmpl", ".txt"}

// skippedDirs holds this program, which lists the words, and the copies of released versions, which must not change.
var skippedDirs = []string{"tools/lint/words", "api/released", "test/compat/testdata", "tools/compat/testdata"}

// isChecked reports whether the rules apply to the file with the given slash-separated name.
func isChecked(name string) bool {
	base := path.Base(name)
	// These two files exist to keep old names working.
	if base == "deprecated.go" || base == "deprecated_test.go" {
		return false
	}
	if slices.ContainsFunc(skippedDirs, func(dir string) bool { return strings.Contains("/"+name, "/"+dir+"/") }) {
		return false
	}
	return base == "Makefile" || slices.Contains(checkedExtensions, path.Ext(base))
}
