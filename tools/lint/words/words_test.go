// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestFind(t *testing.T) {
	for text, want := range map[string]string{
		"The folder is\nmade anew.":          "1:folder 2:anew",
		"func TestVFMadeAnew()":              "1:anew",
		"NRIFolder, wholeNICsOfNode":         "1:folder 1:whole nics",
		"GIVE_BACK or give-back":             "1:give back 1:give back",
		"// It waits for\n\t// ever.":        "1:for ever",
		"what to give. Back then":            "",
		"what to give\n\nBack then":          "",
		"for every lower power that works":   "",
		"the home directory, on the wire":    "",
		"DeviceAstray `give-back`\nisAstray": "2:astray",
		"n.Unjudged\nisUnjudged":             "2:unjudged",
		"give":                               "",
	} {
		var got []string
		for _, f := range find(text) {
			got = append(got, fmt.Sprintf("%d:%s", f.line, f.phrase))
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("find(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestIsChecked(t *testing.T) {
	for name, want := range map[string]bool{
		"Makefile":                      true,
		"pkg/a/testdata/a.txtar":        true,
		"api/released.go":               true,
		"pkg/a/deprecated.go":           false,
		"api/released/v1/a.yaml":        false,
		"/src/test/compat/testdata/.md": false,
		"go.sum":                        false,
	} {
		if got := isChecked(name); got != want {
			t.Errorf("isChecked(%q) = %t, want %t", name, got, want)
		}
	}
}

func TestRun(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"good.md": "A directory.\n", "debts.md": "\nA folder.\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const findings = `debts.md:1: "debts" in the file name: write pending rename
debts.md:2: "folder": write directory
`
	for _, tt := range []struct {
		files  string
		status int
		stdout string
	}{
		{"good.md", 0, ""},
		{"debts.md good.md", 1, findings},
		{"missing.md debts.md", 2, findings},
		{"", 2, ""},
	} {
		var stdout, stderr strings.Builder
		status := run(strings.Fields(tt.files), &stdout, &stderr)
		if status != tt.status || stdout.String() != tt.stdout || (stderr.Len() > 0) != (status == 2) {
			t.Errorf("words %s: status %d, stdout %q, stderr %q; want status %d, stdout %q",
				tt.files, status, &stdout, &stderr, tt.status, tt.stdout)
		}
	}
}
