// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"strings"

	"golang.org/x/sys/unix"
)

// labelAttribute is the extended attribute that holds a file's SELinux label, as user:role:type:level.
const labelAttribute = "security.selinux"

// sharedLabel is the type and the level of a file that every confined container may read, if it has the file mounted.
const sharedLabel = "container_file_t:s0"

// xattrs accesses the extended attributes of files.
type xattrs struct {
	get func(path, name string, value []byte) (size int, _ error)
	set func(path, name string, value []byte, flags int) error
}

func kernelXattrs() xattrs { return xattrs{unix.Lgetxattr, unix.Lsetxattr} }

// shareWithContainers relabels a file if SELinux has labeled it. A file in kubelet's directory has a type that
// containers may not read, and runtimes do not relabel the mounts of a CDI spec.
func (a xattrs) shareWithContainers(path string) error {
	label := make([]byte, unix.NAME_MAX)
	size, err := a.get(path, labelAttribute, label)
	if err != nil {
		return nil // the node does not use SELinux
	}
	fields := strings.SplitN(unix.ByteSliceToString(label[:size]), ":", 3)
	if len(fields) < 3 || fields[2] == sharedLabel { // without a policy, the kernel reports a single word
		return nil
	}
	fields[2] = sharedLabel
	return a.set(path, labelAttribute, []byte(strings.Join(fields, ":")), 0)
}
