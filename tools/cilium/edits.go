// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cilium

import (
	"errors"
	"fmt"
	"go/format"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// change returns the new text of a file, or an error if the text is unexpected. It leaves its own result unchanged.
type change func(text string) (string, error)

type edit struct {
	path   string
	change change
}

// cellEdits add a cell to the outermost module of each program. In the operator, that is outside the leader lifecycle.
func cellEdits() []edit {
	return []edit{{"daemon/cmd/cells.go", addCell("agent")}, {"operator/cmd/root.go", addCell("operator")}}
}

// addedLine matches the import and the cell that this or an earlier release has added.
var addedLine = regexp.MustCompile(`(?m)^\t+networkdriver( "|\.\w*Cell\[).*\n`)

func addCell(program string) change {
	return func(text string) (string, error) {
		text = addedLine.ReplaceAllString(text, "")
		for _, line := range []struct{ after, added string }{
			{"\tk8sClient \"" + ciliumModule + "/pkg/k8s/client\"", `networkdriver "` + cellsModule + "/" + program + `"`},
			{"\t\tControlPlane,", "networkdriver.Cell[k8sClient.Clientset](),"},
		} {
			var err error
			text, err = insertAfter(line.after, line.added)(text)
			if err != nil {
				return "", err
			}
		}
		formatted, err := format.Source([]byte(text))
		return string(formatted), err
	}
}

func insertAfter(line, added string) change  { return replaceLine(line, line+"\n"+added) }
func insertBefore(line, added string) change { return replaceLine(line, added+"\n"+line) }

// replaceLine replaces a line that occurs once.
func replaceLine(line, with string) change {
	return func(text string) (string, error) {
		if strings.Contains(text, "\n"+with+"\n") {
			return text, nil
		}
		if n := strings.Count(text, "\n"+line+"\n"); n != 1 {
			return "", fmt.Errorf("the line %q occurs %d times, expected 1", strings.TrimSpace(line), n)
		}
		return strings.Replace(text, "\n"+line+"\n", "\n"+with+"\n", 1), nil
	}
}

// appendText adds text to the end of a file.
func appendText(added string) change {
	return func(text string) (string, error) {
		if strings.Contains(text, added) {
			return text, nil
		}
		return strings.TrimSuffix(text, "\n") + "\n" + added, nil
	}
}

// clientEdits give the method Discovery the result type that it has in client-go 0.37. Cilium's Clientset embeds
// these clients together with that of client-go, so they must agree. cilium is the directory of Cilium's packages.
func clientEdits(cilium string) []edit {
	own := cilium + "/pkg/k8s/client"
	return append(clientsetEdits(own),
		edit{own + "/cell.go", adaptDiscovery(1)}, edit{own + "/testutils/fake.go", adaptDiscovery(1)})
}

// vendorEdits are [clientEdits] for the clients of other modules, in a vendor directory.
func vendorEdits() []edit {
	return append(clientsetEdits("sigs.k8s.io/mcs-api/pkg/client"),
		clientsetEdits("sigs.k8s.io/network-policy-api/pkg/client")...)
}

func clientsetEdits(dir string) []edit {
	return []edit{
		{dir + "/clientset/versioned/clientset.go", adaptDiscovery(2)},
		{dir + "/clientset/versioned/fake/clientset_generated.go", adaptDiscovery(1)},
	}
}

var discovery = regexp.MustCompile(`\b(Discovery\(\) discovery\.DiscoveryInterface)s?\b`)

func adaptDiscovery(want int) change {
	return func(text string) (string, error) {
		if n := len(discovery.FindAllString(text, -1)); n != want {
			return "", fmt.Errorf("the method Discovery occurs %d times, expected %d", n, want)
		}
		return discovery.ReplaceAllString(text, "${1}s"), nil
	}
}

// files maps paths to their text.
type files map[string]string

func (f files) write() (err error) {
	for path, text := range f {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	return err
}

// plan returns the files below dir before and after the edits. It writes nothing.
func plan(dir string, edits []edit) (before, after files, _ error) {
	before = files{}
	after = files{}
	for _, e := range edits {
		path := filepath.Join(dir, e.path)
		if _, isRead := before[path]; !isRead {
			data, err := os.ReadFile(path)
			if err != nil {
				return nil, nil, err
			}
			before[path] = string(data)
			after[path] = string(data)
		}
		var err error
		after[path], err = e.change(after[path])
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return before, after, nil
}

func apply(dir string, edits []edit) error {
	_, after, err := plan(dir, edits)
	if err != nil {
		return err
	}
	return after.write()
}
