// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"
)

type result struct {
	test, outcome string
	took          time.Duration
}

type results []result

// verdict matches the last line of a test. Of subtests it matches only those that were skipped, because their test
// passes without them.
var verdict = regexp.MustCompile(`^(?: +--- (SKIP)|--- (PASS|FAIL|SKIP)): (\S+) \(([\d.]+s)\)`)

// read copies the verbose output of the test program to w, and collects the results in it.
func (r *results) read(output *bufio.Reader, w io.Writer) error {
	for {
		line, err := output.ReadString('\n')
		fmt.Fprint(w, line)
		if m := verdict.FindStringSubmatch(line); m != nil {
			took, _ := time.ParseDuration(m[4]) // The pattern admits only durations.
			*r = append(*r, result{test: m[3], outcome: m[1] + m[2], took: took})
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// addUnfinished adds the tests that have no result, because their cluster did not boot or their program crashed.
func (r *results) addUnfinished(tests []string) {
	for _, test := range tests {
		if !slices.ContainsFunc(*r, func(have result) bool { return have.test == test }) {
			*r = append(*r, result{test: test, outcome: "NONE"})
		}
	}
}

// write prints a table with the slowest test first.
func (r results) write(w io.Writer) {
	slices.SortStableFunc(r, func(a, b result) int { return cmp.Compare(b.took, a.took) })
	fmt.Fprintln(w, "\nmin:s   result test")
	for _, each := range r {
		seconds := int(each.took.Round(time.Second).Seconds())
		fmt.Fprintf(w, "%3d:%02d  %-6s %s\n", seconds/60, seconds%60, each.outcome, each.test)
	}
}
