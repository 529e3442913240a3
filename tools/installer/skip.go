// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// confirmSkip shows the steps of an upgrade that skips a release, and asks for the user's consent. Any other upgrade
// can be rolled back, and needs none.
func confirmSkip(ctx context.Context, o Options, upgrade span) error {
	sections, err := sectionsOf(o.Changelog, upgrade)
	if err != nil {
		return err
	}
	isBetween := func(s section) bool { return s.release.isBefore(upgrade.to) }
	// A chart that was built elsewhere can be newer than the changelog.
	skipsByNumber := upgrade.to.major == upgrade.from.major && upgrade.to.minor > upgrade.from.minor+1
	if !skipsByNumber && !slices.ContainsFunc(sections, isBetween) {
		return nil
	}
	dangerous := printSteps(o.Out, sections, "Steps that prevent lost data, a failed boot or lost traffic", true)
	others := printSteps(o.Out, sections, "Further steps", false)
	fmt.Fprintf(o.Out, "\nThis upgrade skips releases, so it cannot be rolled back. It has the %d steps above, from "+
		"CHANGELOG.md. The first %d are dangerous to miss.\n", dangerous+others, dangerous)
	confirmed, err := o.Confirm(ctx)
	if err != nil {
		return err
	}
	if !confirmed {
		return errors.New("the upgrade was not confirmed: take the steps that apply to you, and run make install " +
			"again with CONFIRM=yes")
	}
	return nil
}

// printSteps prints either the dangerous steps or the others, and returns their number.
func printSteps(out io.Writer, sections []section, title string, dangerous bool) int {
	count := 0
	shownHeading := ""
	for _, section := range sections {
		for _, step := range section.steps {
			if step.isDangerous() != dangerous {
				continue
			}
			if count == 0 {
				fmt.Fprintf(out, "\n== %s ==\n", title)
			}
			heading := strings.TrimSuffix(section.heading+": "+step.group, ": ")
			if heading != shownHeading {
				fmt.Fprintf(out, "\n%s\n", heading)
				shownHeading = heading
			}
			fmt.Fprint(out, step.text)
			count++
		}
	}
	return count
}
