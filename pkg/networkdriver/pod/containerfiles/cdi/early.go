// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
)

// earlyVariable is set in a container that was created during the attach. CDI requires an edit for each device.
const earlyVariable = "NETWORKDRIVER_WAITED=true"

// OpenEarly writes the claim's CDI spec without the file that the gate hook reads. The runtime then creates the
// containers that list the claim, and the hook holds them back until [Files.OpenGate].
func (f *Files) OpenEarly(g Gate) error {
	if f.Hook == "" {
		return errors.New("the gate hook is disabled")
	}
	// The marker is among the common edits, where [Files.WasOpened] does not look for it in any release.
	spec, err := f.spec(g, specs.ContainerEdits{
		Env: []string{Marker{g.Claim, g.Sandbox}.variable()}, Hooks: []*specs.Hook{f.waitingHook(g)},
	}, earlyVariable)
	if err != nil {
		return fmt.Errorf("build the CDI spec of claim %s: %w", g.Claim, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.findHook()
	if f.hookErr != nil {
		return f.hookErr
	}
	if err := f.files.Remove(string(g.Claim), f.hookFile(g.Claim, nil), f.specFile(g.Claim, nil)); err != nil {
		return err
	}
	f.open[g.Claim] = &openGate{sandbox: g.Sandbox, exposed: g.Exposed, hooked: spec, early: true}
	return f.write(g.Claim, f.open[g.Claim])
}

// WaitingHook returns the hook that holds back a container that does not list the claim.
func (f *Files) WaitingHook(claim kubetypes.UID) *specs.Hook {
	return f.waitingHook(Gate{Claim: claim})
}

func (f *Files) waitingHook(g Gate) *specs.Hook {
	if f.HookBlocks != nil && f.HookBlocks() {
		return f.hook(g, gatehook.Timeout, gatehook.BriefOption+g.deviceFiles())
	}
	return f.hook(g, gatehook.EarlyTimeout, gatehook.EarlyOption+g.deviceFiles())
}

// deviceFiles returns the value for [gatehook.Place.DeviceFiles]. The hook checks VFIO's files by their IOMMU groups.
func (g Gate) deviceFiles() string {
	var files []string
	for _, e := range g.Exposed {
		for _, node := range e.Nodes {
			if e.IOMMUGroup == nil {
				files = append(files, e.Request+" "+node)
			}
		}
	}
	if len(files) == 0 {
		return ""
	}
	slices.Sort(files)
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(strings.Join(files, "\n"))))
}
