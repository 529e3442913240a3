// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package metadata manages the device metadata files that programs in a pod read (KEP-5304). There is one file for each
// request of a claim. It contains the devices' ResourceSlice attributes and, once the devices are attached, their
// settings in the pod. Package kubeletplugin writes the files when it answers kubelet. [Files] supplies their content,
// updates them after an attach, and removes leftovers.
package metadata

import (
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/statedb"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/dynamic-resource-allocation/api/metadata/v1beta1"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"tags.cncf.io/container-device-interface/pkg/parser"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/clockhold"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/required"
	"github.com/cilium/networkdriver/pkg/statedir/atomicfile"
)

// These attributes describe a device in its pod and appear in no ResourceSlice. Administrators cannot use these names
// for their own attributes.
const (
	// AttributePodMTU is the interface's MTU in the pod in bytes.
	AttributePodMTU = "podMTU"
	// AttributeVLAN is the device's VLAN ID. An untagged device does not have this attribute.
	AttributeVLAN = "vlan"
)

// These names must match those that package kubeletplugin uses but does not export.
const (
	metadataDir = "dra-device-metadata"
	fileName    = "metadata.json"
	specInfix   = "_metadata_"
	deviceClass = "metadata"
)

// backupDir, in the plugin directory, holds a copy of each CDI spec file. If someone deletes a spec while the agent is
// down, kubelet does not ask for the spec again, so the agent restores the spec from the copy.
const backupDir = "dra-device-metadata-specs"

// versions lists the API versions in which the files are written, newest first.
var versions = []schema.GroupVersion{v1beta1.SchemeGroupVersion}

// Params are the dependencies of [Files].
type Params struct {
	Logger *slog.Logger
	// Driver and Node are the names of the driver and of the Kubernetes node.
	Driver, Node string
	// PluginDir is the driver's kubelet plugin directory. The path must be the same on the node and in the agent's
	// container.
	PluginDir string
	// CDIDir is the directory in which the runtime reads CDI spec files.
	CDIDir string
	// Client is required by kubeletplugin. Files sends no requests with it.
	Client      kubernetes.Interface
	DB          *statedb.DB
	Devices     statedb.Table[*tables.DRADevice]
	Allocations statedb.Table[*tables.DRAAllocation]
	// ClaimsToReprepare returns the claims that need to be prepared again: they have no devices, but kubelet may consider them
	// prepared. Their files must stay, because kubelet still mounts them into containers.
	ClaimsToReprepare func() []tables.ClaimRef
	// GateOpened reports whether the claim's gate lets the sandbox's containers start.
	GateOpened func(claim kubetypes.UID, sandbox string) bool
	// Attributes returns the attributes that the administrator configured for a pool's devices.
	Attributes func(pool string) pools.Attributes
	// Governing returns the pool whose attributes a device has.
	Governing func(*tables.DRAAllocation) string
	// RDMADevices is [rdmaport.In].
	RDMADevices func(netns string, read func(rdmaport.Devices) error) error
	// VMOf returns the virtual machine that a pod runs. Such a pod gets the version that KubeVirt reads.
	VMOf func(pod kubetypes.UID) kubevirt.VM
	// FindClock returns the PTP clock of a device.
	FindClock func(*tables.DRAAllocation) (clockhold.Clock, error)
}

// Files manages the metadata files of a driver's claims on the node.
type Files struct {
	Params
	xattrs xattrs

	mu sync.Mutex // guards the fields below, and the spec files
	// failed holds the error of each of kubeletplugin's failed writes, by path.
	failed map[string]error
	// specs has one group for each CDI spec file and one for each backup, keyed by path.
	specs *containerfiles.Set
}

// New returns the metadata files of one driver.
func New(p Params) *Files {
	required.Fields(p)
	return newFiles(p)
}

// newFiles accepts missing dependencies, because [RemoveAll] needs only the names.
func newFiles(p Params) *Files {
	return &Files{
		Params: p, xattrs: kernelXattrs(), failed: map[string]error{},
		specs: containerfiles.NewSet(p.Logger, func() {}),
	}
}

// Disabled returns why no metadata files are written, or nil. If the driver's name is not a valid CDI vendor, kubelet
// would pass on an invalid CDI device name and containers could not start.
func (f *Files) Disabled() error {
	if err := parser.ValidateVendorName(f.Driver); err != nil {
		return fmt.Errorf("pods get no device metadata, because the driver name is not a valid CDI vendor name: %w", err)
	}
	return nil
}

// Options returns the options that make kubeletplugin write and remove the files during kubelet's calls.
func (f *Files) Options() []kubeletplugin.Option {
	if f.Disabled() != nil {
		return nil
	}
	return []kubeletplugin.Option{
		kubeletplugin.EnableDeviceMetadata(true, versions), kubeletplugin.CDIDirectory(f.CDIDir),
		kubeletplugin.MetadataFileOps(f.Operations()),
	}
}

// recordResult remembers the result of a write for [Files.Check]. The caller must hold f.mu.
func (f *Files) recordResult(path string, err error) error {
	delete(f.failed, path)
	if err != nil {
		f.failed[path] = err
	}
	return err
}

// Check returns an error if a claim that is about to be reported as prepared lacks its metadata files. ids are the CDI
// devices in the answer to kubelet. kubeletplugin does not fail when it cannot write a file; it merely omits its own
// CDI device.
func (f *Files) Check(claim tables.ClaimRef, ids []string) error {
	kind := parser.QualifiedName(f.Driver, deviceClass, "")
	if f.Disabled() != nil || slices.ContainsFunc(ids, func(id string) bool { return strings.HasPrefix(id, kind) }) {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(f.failed)) {
		if path == f.CDIDir || strings.HasPrefix(path, f.dirOf(claim)+"/") || strings.HasPrefix(path, f.specPrefix()+string(claim.UID)) {
			return fmt.Errorf("write device metadata file: %w", f.failed[path])
		}
	}
	return problem.Errorf("cannot write the device metadata file").Fix("see the agent's log for the cause")
}

func (f *Files) dirOf(claim tables.ClaimRef) string {
	return filepath.Join(f.PluginDir, metadataDir, claim.Namespace+"_"+claim.Name)
}

func (f *Files) pathOf(claim tables.ClaimRef, request string) string {
	return filepath.Join(f.dirOf(claim), resourceclaim.BaseRequestRef(request), fileName)
}

// Operations returns the file operations that kubeletplugin uses. They write atomically, keep the CDI spec files
// repaired, and refuse to remove files that a pod still needs.
func (f *Files) Operations() kubeletplugin.MetadataFileOperations {
	return kubeletplugin.MetadataFileOperations{
		MkdirAll: func(path string, mode fs.FileMode) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.recordResult(path, os.MkdirAll(path, mode))
		},
		WriteFile: f.withAlphaVersion(func(path string, data []byte, mode fs.FileMode) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			if _, isSpec := f.claimOf(filepath.Base(path)); isSpec {
				return f.recordResult(path, f.writeSpec(path, data))
			}
			// The file is not synced, for the same reasons as in [containerfiles.WriteSpec].
			if err := f.recordResult(path, atomicfile.Write(path, data, mode)); err != nil {
				return err
			}
			if err := f.xattrs.shareWithContainers(path); err != nil {
				f.Logger.Warn("Cannot set the SELinux label of a device metadata file, so containers may be unable to "+
					"read it; allow the agent to relabel files", "file", path, "label", sharedLabel, "error", err)
			}
			return nil
		}),
		RemoveAll: f.removeDir,
		Remove:    f.removeSpec,
		Glob:      f.glob,
	}
}
