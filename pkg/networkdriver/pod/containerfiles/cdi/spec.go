// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"encoding/json"
	"slices"
	"strings"

	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"tags.cncf.io/container-device-interface/pkg/parser"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
)

// createRuntime is the OCI hook stage at which the container's namespaces exist but its process has not started.
const createRuntime = "createRuntime"

// contents builds the contents of a claim's files.
func (f *Files) contents(g Gate) (o *openGate, err error) {
	o = &openGate{sandbox: g.Sandbox, exposed: g.Exposed}
	edits := specs.ContainerEdits{}
	marker := Marker{g.Claim, g.Sandbox}.variable()
	if f.Hook != "" {
		ns, err := netnamespace.Open(g.NetNS)
		if err != nil {
			return nil, err
		}
		ns.Close() // Only the ID is needed, and Open has read it.
		place := gatehook.Place{
			NetNS: ns.ID, Sandbox: g.Sandbox, Hardware: g.Hardware, Bonds: g.Bonds, DeviceFiles: g.deviceFiles(),
			Claim: g.ClaimName, Pod: g.Pod,
		}
		o.place, err = json.Marshal(place)
		if err != nil {
			return nil, err
		}
		edits.Hooks = []*specs.Hook{f.hook(g, gatehook.Timeout)}
		o.hooked, err = f.spec(g, edits, marker)
		if err != nil {
			return nil, err
		}
	}
	if len(g.clocks) > 0 {
		// Without the hook, the number of a clock could come to mean another one. So the fallback keeps the hook.
		o.fallback = o.hooked
		return o, nil
	}
	o.fallback, err = f.spec(g, specs.ContainerEdits{}, marker)
	return o, err
}

// hook returns the gate hook for the claim. The runtime kills it after timeout seconds.
func (f *Files) hook(g Gate, timeout int, options ...string) *specs.Hook {
	args := append([]string{f.Hook, f.placePath(g.Claim)}, options...)
	for _, e := range g.Exposed {
		if e.IOMMUGroup != nil {
			args = append(args, gatehook.Group{Device: e.Address, Number: *e.IOMMUGroup}.String())
		}
	}
	for _, c := range g.clocks {
		args = append(args, c.String())
	}
	return &specs.Hook{HookName: createRuntime, Path: f.Hook, Args: args, Timeout: &timeout}
}

// spec builds a CDI spec with one device per request, because a container may list a single request. The runtime
// applies the common edits once per container. Each device sets the variable env.
func (f *Files) spec(g Gate, common specs.ContainerEdits, env string) ([]byte, error) {
	spec := &specs.Spec{Kind: f.vendor + "/" + class, ContainerEdits: common}
	var names []string
	for _, request := range g.Requests {
		names = append(names, deviceName(g.Claim, request))
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if _, _, _, err := parser.ParseQualifiedName(parser.QualifiedName(f.vendor, class, name)); err != nil {
			return nil, err
		}
		spec.Devices = append(spec.Devices, specs.Device{Name: name, ContainerEdits: g.edits(name, env)})
	}
	var err error
	spec.Version, err = specs.MinimumRequiredVersion(spec)
	if err != nil {
		return nil, err
	}
	return json.Marshal(spec)
}

// edits returns the changes to containers that list the CDI device. It does not set the owner of device files, so the
// runtime assigns them to the container's user.
func (g Gate) edits(device, env string) specs.ContainerEdits {
	edits := specs.ContainerEdits{Env: []string{env}}
	var addresses, deviceFiles []string
	variable := ""
	for _, e := range g.Exposed {
		if deviceName(g.Claim, e.Request) == device {
			addresses = append(addresses, e.Address)
			deviceFiles = append(deviceFiles, e.Nodes...)
			variable = addressVariable(e.PodClaim, resourceclaim.BaseRequestRef(e.Request))
		}
	}
	if len(addresses) > 0 {
		edits.Env = append(edits.Env, variable+"="+strings.Join(addresses, ","))
	}
	slices.Sort(deviceFiles)
	for _, deviceFile := range slices.Compact(deviceFiles) {
		edits.DeviceNodes = append(edits.DeviceNodes, &specs.DeviceNode{Path: deviceFile, Permissions: "rw"})
	}
	g.addClocks(&edits, device)
	return edits
}
