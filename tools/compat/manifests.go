// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

var (
	yamlBlock = regexp.MustCompile("(?ms)^```yaml[^\n]*\n(.*?)^```")
	separator = regexp.MustCompile(`(?m)^---.*$`)
)

// findManifests returns the driver's objects in the examples and the manual of a checkout, as one JSON object a line.
// test/compat checks that later releases accept them.
func findManifests(repository string) (string, error) {
	var found []string
	for _, root := range []string{"README.md", "Documentation", "examples"} {
		err := filepath.WalkDir(filepath.Join(repository, root), func(path string, _ fs.DirEntry, err error) error {
			extension := filepath.Ext(path)
			if err != nil || extension != ".md" && extension != ".yaml" {
				return err
			}
			data, err := os.ReadFile(path)
			if extension == ".md" {
				var blocks [][]byte
				for _, block := range yamlBlock.FindAllSubmatch(data, -1) {
					blocks = append(blocks, block[1])
				}
				data = bytes.Join(blocks, []byte("---\n"))
			}
			for _, document := range separator.Split(string(data), -1) {
				found = append(found, manifestLine(document))
			}
			return err
		})
		if err != nil {
			return "", err
		}
	}
	slices.Sort(found)
	return strings.Join(slices.Compact(found), ""), nil
}

// manifestLine returns "" unless the document is a whole object that the driver reads.
func manifestLine(document string) string {
	var object struct {
		APIVersion, Kind string
		Metadata         struct{ Name string }
	}
	line, err := yaml.YAMLToJSON([]byte(document))
	if err != nil || json.Unmarshal(line, &object) != nil || object.Metadata.Name == "" {
		return ""
	}
	if !strings.HasPrefix(object.Kind, "CiliumNetworkDriver") && !bytes.Contains(line, []byte(`"opaque":`)) {
		return ""
	}
	return string(line) + "\n"
}
