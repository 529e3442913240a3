// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package statedir forwards to internal/util/statedir.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package statedir

import "github.com/cilium/networkdriver/internal/util/statedir"

var ErrNotFile = statedir.ErrNotFile

func Make(dir string) error {
	return statedir.Make(dir)
}

func Read(path string, limit int64) ([]byte, error) {
	return statedir.Read(path, limit)
}

func Temp(path string) string {
	return statedir.Temp(path)
}

func Write(path string, data []byte) error {
	return statedir.Write(path, data)
}

func Remove(path string) error {
	return statedir.Remove(path)
}
