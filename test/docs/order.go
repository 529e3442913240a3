// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"fmt"
	"path"
	"regexp"
	"slices"
)

// index is the page whose links give the order of the manual.
const index = "Documentation/README.md"

// The walk runs these pages before and after all others, wherever the index lists them. The first ones install the
// driver and create the networks that the other pages use. The last ones change or remove both, and the README starts
// from a cluster without networks.
var (
	firstPages = []string{"Documentation/installation/install.md", "Documentation/quickstart.md"}
	lastPages  = []string{
		"Documentation/installation/upgrade.md", "Documentation/operations/maintenance-and-backup.md",
		"Documentation/installation/uninstall.md", "README.md",
	}
)

var linkedPage = regexp.MustCompile(`\]\(([^)#\s]+\.md)`)

// Runs reports whether the end-to-end tests run the block.
func (b Block) Runs() bool {
	return b.Lang == Shell && (b.Mark == "" || b.Mark == OnNode) || b.Lang == YAML && b.Mark == Apply
}

// Walk returns the blocks that run, with one slice for each page that has some. Between firstPages and lastPages, the
// pages are in the order in which the index first links to them.
func Walk(root string) ([][]Block, error) {
	all, err := readPages(root)
	if err != nil {
		return nil, err
	}
	order := slices.Clone(firstPages)
	var walk [][]Block
	for _, p := range all {
		if p.file == index {
			for _, link := range linkedPage.FindAllStringSubmatch(p.source, -1) {
				order = append(order, path.Join(path.Dir(index), link[1]))
			}
		}
		if blocks := slices.DeleteFunc(p.blocks, func(b Block) bool { return !b.Runs() }); len(blocks) > 0 {
			walk = append(walk, blocks)
		}
	}
	order = slices.DeleteFunc(order, func(file string) bool { return slices.Contains(lastPages, file) })
	order = append(order, lastPages...)
	for _, blocks := range walk {
		if !slices.Contains(order, blocks[0].File) {
			return nil, fmt.Errorf("%s: the block has no place in the order; link to its page from %s", blocks[0], index)
		}
	}
	slices.SortFunc(walk, func(a, b []Block) int { return slices.Index(order, a[0].File) - slices.Index(order, b[0].File) })
	return walk, nil
}
