// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/api/metadata/v1beta1"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/utils/ptr"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
)

// kubeletDir survives a reboot.
func (s *sim) kubeletDir() string  { return s.dir + "-kubelet" }
func (s *sim) pluginDir() string   { return dra.PluginDir(s.kubeletDir(), driverName) }
func (s *sim) metadataDir() string { return filepath.Join(s.pluginDir(), "dra-device-metadata") }

func (s *sim) claimMetadataDir(claim string) string {
	return filepath.Join(s.metadataDir(), podsNamespace+"_"+claim)
}

func (s *sim) metadataSpec(claim kubetypes.UID, request string) string {
	return filepath.Join(s.cdiDir(), fmt.Sprintf("%s_metadata_%s_%s.json", driverName, claim, request))
}

func metadataID(claim kubetypes.UID, request string) string {
	return fmt.Sprintf("%s/metadata=%s_%s", driverName, claim, request)
}

// describe writes the claim's metadata files, as package dra and kubeletplugin do before they answer kubelet.
func (a *agentRun) describe(ctx context.Context, claim *resourceapi.ResourceClaim, devices []kubeletplugin.Device) error {
	s := a.sim
	s.do(&call{process: a.process, key: "complete claim " + claim.Name, effect: func() { a.Metadata.Complete(claim.UID, devices) }})
	for i, d := range devices {
		var err error
		what := "write metadata of claim " + claim.Name + " " + d.Requests[0]
		s.do(&call{process: a.process, key: what, takes: span{10 * time.Microsecond, time.Millisecond}, effect: func() {
			if err = a.writeMetadata(claim, d.Requests[0], devices[i:i+1]); s.chance(s.faults.disk) {
				err = fmt.Errorf("injected: %w", syscall.ENOSPC)
			}
		}})
		if err != nil {
			return err
		}
	}
	return a.Manager.Redescribe(withActor(ctx, actorOf(ctx)+" "+claim.Name), claim.UID)
}

// writeMetadata writes a request's files in kubeletplugin's format. That library writes them only inside its gRPC
// server.
func (a *agentRun) writeMetadata(claim *resourceapi.ResourceClaim, request string, devices []kubeletplugin.Device) error {
	ops := a.Metadata.Operations()
	path := filepath.Join(a.sim.claimMetadataDir(claim.Name), request, "metadata.json")
	said := v1beta1.DeviceMetadata{
		TypeMeta:   metav1.TypeMeta{APIVersion: v1beta1.SchemeGroupVersion.String(), Kind: "DeviceMetadata"},
		ObjectMeta: metav1.ObjectMeta{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID, Generation: 1},
		Requests:   []v1beta1.DeviceMetadataRequest{{Name: request}},
	}
	for _, d := range devices {
		m := v1beta1.Device{Driver: driverName, Pool: d.PoolName, Name: d.DeviceName}
		if d.Metadata != nil {
			m.NetworkData = d.Metadata.NetworkData
			m.Attributes = map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{}
			for name, value := range d.Metadata.Attributes {
				m.Attributes[resourceapi.QualifiedName(name)] = value
			}
		}
		said.Requests[0].Devices = append(said.Requests[0].Devices, m)
	}
	spec := specs.Spec{Version: "0.5.0", Kind: driverName + "/metadata", Devices: []specs.Device{{
		Name: string(claim.UID) + "_" + request,
		ContainerEdits: specs.ContainerEdits{Mounts: []*specs.Mount{{
			HostPath: path, ContainerPath: "/var/run/kubernetes.io/dra-device-attributes/" + request, Options: []string{"ro", "bind"},
		}}},
	}}}
	for _, dir := range []string{filepath.Dir(path), a.sim.cdiDir()} {
		if err := ops.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	if err := ops.WriteFile(path, must(json.Marshal(said)), 0o644); err != nil {
		return err
	}
	return ops.WriteFile(a.sim.metadataSpec(claim.UID, request), must(json.Marshal(spec)), 0o644)
}

// removeMetadata removes the files, as kubeletplugin does after Unprepare.
func (a *agentRun) removeMetadata(claim *claimInfo) error {
	ops := a.Metadata.Operations()
	if err := ops.RemoveAll(a.sim.claimMetadataDir(claim.name)); err != nil {
		return err
	}
	left, err := ops.Glob(a.sim.metadataSpec(claim.uid, "*"))
	for _, path := range left {
		if err == nil {
			err = ops.Remove(path)
		}
	}
	return err
}

// readAll returns the metadata that a container with these mounts reads.
func readAll(mounts []*specs.Mount, readFile func(string) ([]byte, error)) (devices []v1beta1.Device, err error) {
	for _, m := range mounts {
		data, err := readFile(m.HostPath)
		if err != nil {
			return nil, fmt.Errorf("mount %s: %w", m.HostPath, err)
		}
		var said v1beta1.DeviceMetadata
		if err := json.Unmarshal(data, &said); err != nil {
			return nil, err
		}
		for _, r := range said.Requests {
			devices = append(devices, r.Devices...)
		}
	}
	return devices, nil
}

// checkRead checks that the metadata that a container reads matches its devices.
func (s *sim) checkRead(ctr *container, c *claim, read []v1beta1.Device) {
	for i, device := range c.devices() {
		v := s.kernel.vf(device)
		at := slices.IndexFunc(read, func(d v1beta1.Device) bool {
			// Shares have the same device name, so compare their interfaces.
			return (d.Name == v.offered() || d.Name == publishedPF && *d.Attributes["ifName"].StringValue == device) && d.Pool == pools.Name(nodeName, poolOf(device)) &&
				(v.kind != sharedNIC || d.NetworkData != nil && d.NetworkData.InterfaceName == c.ifName(i))
		})
		if at < 0 {
			s.fail("container %s of pod %s was started and has no metadata for %s of claim %s", ctr.name, ctr.sandbox.pod.name, v, c.name)
			return
		}
		if c.driver == "" && v.netns != ctr.sandbox.netns {
			continue // the pod has changed the interface
		}
		said := read[at]
		want := ""
		if c.driver == "" {
			var addresses []string
			for _, a := range v.addresses {
				addresses = append(addresses, a.String())
			}
			want = fmt.Sprint(s.linkName(c, i), v.mac, addresses)
		}
		got := ""
		if n := said.NetworkData; n != nil {
			// The simulated kernel does not list leased addresses.
			ips := slices.DeleteFunc(slices.Clone(n.IPs),
				func(ip string) bool { return strings.HasPrefix(ip, "203.0.113.") })
			got = fmt.Sprint(n.InterfaceName, n.HardwareAddress, ips)
		}
		vlan := ptr.Deref(said.Attributes[metadata.AttributeVLAN].IntValue, 0)
		if got != want || c.driver == "" && int(vlan) != c.vlan {
			s.fail("container %s of pod %s was started and has wrong metadata for %s of claim %s, which is %s: %s, %v",
				ctr.name, ctr.sandbox.pod.name, v, c.name, want, got, vlan)
		}
	}
}

// leftMetadata returns the metadata files of claims that no longer exist.
func (s *sim) leftMetadata() (left []string) {
	dirs, _ := os.ReadDir(s.metadataDir())
	for _, f := range dirs {
		if !slices.ContainsFunc(s.api.sortedClaims(), func(c *claim) bool { return f.Name() == filepath.Base(s.claimMetadataDir(c.name)) }) {
			left = append(left, f.Name())
		}
	}
	files, _ := filepath.Glob(s.metadataSpec("*", "*"))
	kept, _ := filepath.Glob(filepath.Join(s.pluginDir(), "*", filepath.Base(s.metadataSpec("*", "*"))))
	for _, path := range append(files, kept...) {
		if !slices.ContainsFunc(s.api.sortedClaims(), func(c *claim) bool {
			return strings.HasPrefix(filepath.Base(path), strings.TrimSuffix(filepath.Base(s.metadataSpec(c.uid, "")), ".json"))
		}) {
			left = append(left, path)
		}
	}
	return left
}
