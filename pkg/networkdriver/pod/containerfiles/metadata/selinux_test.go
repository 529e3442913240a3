// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"k8s.io/dynamic-resource-allocation/api/metadata/v1beta1"
)

// The model gives each new file the label of kubelet's directory.
func TestSELinuxLabel(t *testing.T) {
	for name, c := range map[string]struct{ inherited, want string }{
		"confined":  {"system_u:object_r:container_var_lib_t:s0\x00", "system_u:object_r:container_file_t:s0"},
		"with MCS":  {"system_u:object_r:var_lib_t:s0:c1,c2\x00", "system_u:object_r:container_file_t:s0"},
		"relabeled": {"system_u:object_r:container_file_t:s0\x00", ""},
		"no policy": {"unlabeled\x00", ""},
		"disabled":  {"", ""},
	} {
		f := newFixture(t)
		file := filepath.Join(t.TempDir(), fileName)
		labels := map[string]string{}
		f.xattrs = xattrs{
			get: func(_, _ string, value []byte) (int, error) {
				if c.inherited == "" {
					return -1, unix.ENODATA
				}
				return copy(value, c.inherited), nil
			},
			set: func(path, attribute string, value []byte, _ int) error {
				labels[path+" "+attribute] = string(value)
				return nil
			},
		}
		content := `{"apiVersion": "` + v1beta1.SchemeGroupVersion.String() + `", "kind": "DeviceMetadata"}`
		require.NoError(t, f.Operations().WriteFile(file, []byte(content), 0o644))
		require.Equal(t, c.want, labels[file+" security.selinux"], name)
	}
}
