// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"os"
	"path/filepath"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/statedir"
	"github.com/cilium/networkdriver/pkg/statedir/atomicfile"
)

// path returns the claim's spec file. Its name follows CDI's convention for transient specs.
func (f *Files) path(claim kubetypes.UID) string {
	return filepath.Join(f.Dir, f.vendor+"-"+class+"_"+fileName(claim)+".json")
}

// fileName makes the claim's UID safe to use in a file name.
func fileName(claim kubetypes.UID) string { return strings.ReplaceAll(string(claim), "/", "_") }

// placePath returns the file that the gate hook reads for the claim.
func (f *Files) placePath(claim kubetypes.UID) string {
	return filepath.Join(f.GateDir, fileName(claim)+gatehook.Suffix)
}

// specFile describes the claim's CDI spec file.
func (f *Files) specFile(claim kubetypes.UID, data []byte) containerfiles.File {
	write := func(path string, data []byte) error {
		// Runtimes ignore the temporary file because of its suffix.
		return containerfiles.WriteSpec(path, data, atomicfile.TempPath(path+".next"))
	}
	kind := containerfiles.Kind{Name: "CDI spec file", Write: write, Remove: os.Remove}
	return containerfiles.File{Kind: kind, Path: f.path(claim), Data: data}
}

// hookFile describes the file that the gate hook reads for the claim.
func (f *Files) hookFile(claim kubetypes.UID, data []byte) containerfiles.File {
	write := func(path string, data []byte) error {
		if err := statedir.Make(f.GateDir); err != nil {
			return err
		}
		return statedir.Write(path, data)
	}
	kind := containerfiles.Kind{Name: "the file that the gate hook reads", Write: write, Remove: statedir.Remove}
	return containerfiles.File{Kind: kind, Path: f.placePath(claim), Data: data}
}
