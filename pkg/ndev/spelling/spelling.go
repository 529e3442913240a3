// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package spelling finds the name that someone has mistyped.
package spelling

// Closest returns the first of the names that need the fewest edits to become the typed text, and that number. There
// must be a name.
func Closest(typed string, names []string) (closest string, edits int) {
	for i, name := range names {
		if distance := editDistance(typed, name); i == 0 || distance < edits {
			closest = name
			edits = distance
		}
	}
	return closest, edits
}

// editDistance returns the number of bytes to insert, remove or replace that turn one text into the other.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
