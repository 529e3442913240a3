// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"k8s.io/dynamic-resource-allocation/api/metadata/v1alpha1"
	"k8s.io/dynamic-resource-allocation/devicemetadata"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

type writeFunc = func(path string, data []byte, mode fs.FileMode) error

// withAlphaVersion returns a write operation that appends version v1alpha1 to the files of a virtual machine's pod.
// KubeVirt reads only that version. Other pods' files stay one JSON document, which is what simple readers expect.
func (f *Files) withAlphaVersion(write writeFunc) writeFunc {
	return func(path string, data []byte, mode fs.FileMode) error {
		if filepath.Base(path) != fileName {
			return write(path, data, mode)
		}
		var alpha v1alpha1.DeviceMetadata
		if err := devicemetadata.DecodeMetadataFromStream(json.NewDecoder(bytes.NewReader(data)), &alpha); err != nil {
			return fmt.Errorf("convert %s: %w", path, err)
		}
		row, _, found := f.Allocations.Get(f.DB.ReadTxn(), tables.AllocationsByClaim(alpha.UID))
		if !found || !f.VMOf(row.PodUID).Exists() {
			return write(path, data, mode)
		}
		encoded, err := json.Marshal(&alpha)
		if err != nil {
			return fmt.Errorf("convert %s: %w", path, err)
		}
		return write(path, slices.Concat(data, encoded, []byte("\n")), mode)
	}
}
