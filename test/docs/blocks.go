// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package docs parses the pages of the manual, so that tests can run their commands and compare them with the code.
package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Languages of fenced blocks.
const (
	Shell = "sh"
	YAML  = "yaml"
)

// The mark of a Shell block selects where its commands run. An unmarked block runs in the repository's root directory,
// with kubectl and helm pointing at the test cluster. The blocks of a page run from top to bottom.
const (
	// OnNode marks commands that run as root on each node.
	OnNode = "node"
	// OnServer marks commands for a node that are no step of the page's example. Only TestServers runs them.
	OnServer = "server"
	// OnRepository marks commands that build or test the repository. The end-to-end tests skip them.
	OnRepository = "repo"
	// OwnCluster marks commands that need what the test cluster lacks, such as Cilium, a registry or hardware.
	// The end-to-end tests skip them, and the text above the block must contain the words "your own".
	OwnCluster = "own-cluster"
)

// Marks of YAML blocks. An unmarked block holds complete Kubernetes objects.
const (
	// Apply marks complete objects that the text asks the reader to apply. The end-to-end tests do that.
	Apply = "apply"
	// Values marks values of the Helm chart.
	Values = "values"
	// Part marks a fragment of an object, or an object whose CRD belongs to another project.
	Part = "part"
)

// marks lists the allowed marks for each allowed language.
var marks = map[string][]string{
	Shell:  {"", OnNode, OnServer, OnRepository, OwnCluster},
	YAML:   {"", Apply, Values, Part},
	"json": {""},
	"toml": {""},
	"text": {""},
}

// pages holds the glob patterns of all pages.
var pages = []string{
	"*.md", "Documentation/*.md", "Documentation/*/*.md", "Documentation/*/*/*.md",
	"examples/README.md", "test/lab/README.md",
}

// Block is a fenced block of a page.
type Block struct {
	// File is the path of the page, relative to the repository's root.
	File string
	// Line is the line number of the opening fence, starting at 1.
	Line int
	// Lang and Mark are the first and the second word after the fence.
	Lang, Mark string
	// Text is the content between the fences.
	Text string
}

// String returns the file and line of the block.
func (b Block) String() string { return fmt.Sprintf("%s:%d", b.File, b.Line) }

// Blocks returns the fenced blocks of all pages in a repository, page by page and from top to bottom. It returns an
// error for an indented code block and for a block without a closing fence.
func Blocks(root string) ([]Block, error) {
	all, err := readPages(root)
	if err != nil {
		return nil, err
	}
	var blocks []Block
	for _, p := range all {
		blocks = append(blocks, p.blocks...)
	}
	return blocks, nil
}

// page is a parsed Markdown file.
type page struct {
	file   string
	source string
	blocks []Block
	// prose holds the lines of the page, with line 1 at index 0. Lines inside fenced blocks are empty.
	prose []string
}

// Manual returns the text of the README and of each page below Documentation, by its path in the repository.
func Manual(root string) (map[string]string, error) {
	all, err := readPages(root)
	texts := map[string]string{}
	for _, p := range all {
		if p.file == "README.md" || strings.HasPrefix(p.file, "Documentation/") {
			texts[p.file] = p.source
		}
	}
	return texts, err
}

func readPages(root string) ([]page, error) {
	var all []page
	for _, pattern := range pages {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			return nil, err
		}
		if len(paths) == 0 {
			return nil, fmt.Errorf("no page %s in %s", pattern, root)
		}
		for _, path := range paths {
			source, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			file, err := filepath.Rel(root, path)
			if err != nil {
				return nil, err
			}
			p, err := readPage(filepath.ToSlash(file), string(source))
			if err != nil {
				return nil, err
			}
			all = append(all, p)
		}
	}
	return all, nil
}

// fence matches a line that opens a block: its indentation, the fence, and the language with its mark.
var fence = regexp.MustCompile("^( *)(```+|~~~+)([^`]*)$")

// readPage splits a page into blocks and prose. It supports only a subset of Markdown: a line that is indented by four
// spaces after an empty line counts as code even inside a list.
func readPage(file, source string) (page, error) {
	p := page{file: file, source: source}
	var (
		open   *Block // the block that contains the current line
		indent string // the indentation of that block's fence
		marker string // that block's fence
		before string // the previous line, trimmed
	)
	for line := range strings.Lines(source) {
		text := strings.TrimSpace(line)
		prose := ""
		opening := fence.FindStringSubmatch(strings.TrimRight(line, "\n"))
		switch {
		case open != nil && strings.HasPrefix(text, marker) && strings.Trim(text, marker[:1]) == "":
			p.blocks = append(p.blocks, *open)
			open = nil
		case open != nil:
			open.Text += strings.TrimPrefix(line, indent)
		case before == "" && text != "" && strings.HasPrefix(line, "    "):
			return page{}, fmt.Errorf("%s:%d: indented code block: use a fenced block with a language", file, len(p.prose)+1)
		case opening != nil:
			indent, marker = opening[1], opening[2]
			open = &Block{File: file, Line: len(p.prose) + 1}
			info := append(strings.Fields(opening[3]), "", "")
			open.Lang = info[0]
			open.Mark = info[1]
		default:
			prose = strings.TrimRight(line, "\n")
		}
		p.prose = append(p.prose, prose)
		before = text
	}
	if open != nil {
		return page{}, fmt.Errorf("%s: the block has no closing fence", *open)
	}
	return p, nil
}
