// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package a

func read() (int, error) { return 0, nil }

func allowed(err error) {
	if n, err := read(); err == nil && n > 0 {
		return
	}
	if _, err = read(); err != nil {
		return
	}
}

func reported(n int, counts map[string]int, err error) {
	if n, err = read(); err != nil { // want "changes existing state"
		return
	} else if n++; n > 1 { // want "changes existing state"
		return
	}
	if clear(counts); n > 0 { // want "changes existing state"
		return
	}
	switch counts["a"] = n; n { // want "changes existing state"
	}
}
