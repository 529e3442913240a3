// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"fmt"
	"slices"
	"strings"
)

const (
	unreleasedHeading = "Unreleased"
	upgradingHeading  = "Upgrading"
	rollbackHeading   = "To roll back"
)

// section is what the changelog says about the upgrade to one release.
type section struct {
	heading string
	release minorRelease
	steps   []step
}

// step is an item of a list below "Upgrading", with its further lines.
type step struct {
	// group is the heading that says who takes the step, or when. It may be empty.
	group string
	text  string
}

// isDangerous follows the changelog's rule that only such a step begins in bold.
func (s step) isDangerous() bool { return strings.HasPrefix(s.text, "- **") }

// sectionsOf returns the sections of the releases that an upgrade includes, oldest first.
func sectionsOf(changelog string, upgrade span) ([]section, error) {
	var sections []section
	for _, text := range strings.Split(changelog, "\n## ")[1:] {
		heading, body, _ := strings.Cut(text, "\n")
		s := section{heading: strings.TrimSpace(heading), release: upgrade.to, steps: stepsOf(body)}
		if s.heading != unreleasedHeading {
			var err error
			s.release, err = parseRelease(s.heading)
			if err != nil {
				return nil, fmt.Errorf("read the heading %q of the changelog: %w", s.heading, err)
			}
		}
		if upgrade.includes(s.release) {
			sections = append(sections, s)
		}
	}
	// The unreleased changes are newer than a chart whose version has a section of its own.
	if len(sections) > 1 && sections[0].heading == unreleasedHeading && sections[1].release == upgrade.to {
		sections = sections[1:]
	}
	slices.Reverse(sections)
	return sections, nil
}

// stepsOf returns the steps of a section, without those of a rollback.
func stepsOf(section string) []step {
	_, upgrading, _ := strings.Cut(section, "### "+upgradingHeading)
	upgrading, _, _ = strings.Cut(upgrading, "\n### ")
	upgrading, _, _ = strings.Cut(upgrading, "\n#### "+rollbackHeading)
	var steps []step
	var group string
	for line := range strings.Lines(upgrading) {
		switch {
		case strings.HasPrefix(line, "#### "):
			group = strings.TrimSpace(strings.TrimPrefix(line, "#### "))
		case strings.HasPrefix(line, "- "):
			steps = append(steps, step{group, line})
		case strings.HasPrefix(line, "  ") && len(steps) > 0:
			steps[len(steps)-1].text += line
		}
	}
	return steps
}
