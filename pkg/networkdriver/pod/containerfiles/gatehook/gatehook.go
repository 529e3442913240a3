// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package gatehook is the OCI createRuntime hook that completes the gate of package cdi.
//
// The CDI spec proves only that the claim's devices are in some sandbox. That sandbox can belong to another pod that
// shares the claim, or be a previous sandbox of the same pod. The devices can also have been lost since: a recreated VF
// is in the host network namespace, and its IOMMU group number may now belong to another device. The agent detects all
// of this, and the hook detects it while the agent is down.
//
// The OCI runtime runs the hook on the node, after it creates the container's namespaces and before the container's
// process starts. Input that a tenant can influence, such as annotations, is used only to reject a container.
package gatehook

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/clockhold"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
)

const (
	// waitTimeout is how long the hook waits for an attach in progress or for a restarting agent, because kubelet
	// counts a rejection as a container failure. The runtime may block the pod's other containers during the wait, so
	// the timeout is shorter than the usual period of a probe.
	waitTimeout = 8 * time.Second
	// Timeout is the number of seconds after which the runtime kills the hook.
	Timeout = 15

	// EarlyOption starts the argument for a container that was created during its pod's first attach. The rest of the
	// argument is the [Place.DeviceFiles] that the container got, or empty.
	EarlyOption = "--early="
	// earlyWaitTimeout outlasts an attach. The pod has no other container yet that the wait could block.
	earlyWaitTimeout = 45 * time.Second
	// EarlyTimeout replaces Timeout for such a container.
	EarlyTimeout = 60
	// BriefOption replaces EarlyOption on a runtime where a waiting hook delays other pods. It keeps the usual timeouts.
	BriefOption = "--brief="

	// The delay between two checks is pollInterval, or the time waited so far divided by pollDivisor if that is longer.
	// Many waiting pods thus cost the node little CPU time.
	pollInterval, pollDivisor = 10 * time.Millisecond, 40

	// sysfsRoot shows the host network namespace, in which the runtime runs its hooks.
	sysfsRoot = "/sys"

	// maxState limits the size of a container's state. A real state is much smaller, even with many annotations.
	maxState = 8 << 20
	maxPlace = 64 << 10
)

// sandboxAnnotations are the annotations in which container runtimes store a container's sandbox ID.
var sandboxAnnotations = []string{
	"io.kubernetes.cri.sandbox-id",  // containerd
	"io.kubernetes.cri-o.SandboxID", // CRI-O
}

var errOtherDeviceFiles = errors.New("the device files changed during the attach; the container gets them at its restart")

// Suffix is the file name suffix of a [Place] file.
const Suffix = ".json"

// Place records where a claim's devices are. The agent writes it to a file, and the hook reads it. The agent and the
// hook can have different versions, so fields may be added but never changed.
type Place struct {
	// NetNS is the network namespace that the devices were moved into.
	NetNS netnamespace.ID `json:"netns"`
	// Sandbox is the runtime's ID of the sandbox that owns the namespace. The kernel can reuse a namespace's identity
	// immediately when a sandbox is recreated, but the runtime never reuses a sandbox ID.
	Sandbox string `json:"sandbox"`
	// Hardware lists the hardware devices whose only interface was moved into NetNS.
	Hardware []BusDevice `json:"hardware,omitempty"`
	// Bonds lists such devices for each bond. A bond needs only one of them.
	Bonds [][]BusDevice `json:"bonds,omitempty"`
	// DeviceFiles is a digest of the device files that can change during the attach, as those of RDMA devices can.
	DeviceFiles string `json:"deviceFiles,omitempty"`
	// Claim and Pod are the namespace/name of the claim and of the pod that has the devices. They are used only in
	// messages.
	Claim string `json:"claim"`
	Pod   string `json:"pod"`
}

// BusDevice identifies a device on one of the node's buses.
type BusDevice struct {
	// Bus is the bus, such as pci. Name is the device's address on it, such as 0000:03:00.1.
	Bus  string `json:"bus"`
	Name string `json:"name"`
}

// Group is a PCI device and its IOMMU group, whose number names the VFIO device file. The kernel reuses the numbers
// when devices are recreated. Groups are arguments of the hook, so that they come from the same CDI spec as the
// container's device files.
type Group struct {
	// Device is the PCI address.
	Device string
	Number int64
}

func (g Group) String() string { return g.Device + "=" + strconv.FormatInt(g.Number, 10) }

// container is the container's OCI state.
type container struct {
	PID         int               `json:"pid"`
	Annotations map[string]string `json:"annotations"`

	// deviceFiles is the value of [EarlyOption].
	deviceFiles string
}

// Run reads a container's OCI state and returns an error if the container must not start. That is the case if the
// container is not in the sandbox that the [Place] file names, even after a wait for an attach in progress. It is also
// the case if one of groups, each formatted by [Group.String], no longer belongs to its device. [EarlyOption] or
// [BriefOption] may precede the groups, and each [clockhold.Clock] of the container follows them.
func Run(state io.Reader, file string, groups []string) error {
	if file == clockhold.Option { // the hook has started itself again
		clockhold.Wait()
		return nil
	}
	maxWait := waitTimeout
	if startsWith(groups, EarlyOption) {
		maxWait = earlyWaitTimeout
	}
	runTimeout := maxWait + time.Second // bounds the hook even if the runtime never sends the container's state
	result := make(chan error, 1)
	go func() { result <- run(state, file, groups, sysfsRoot, maxWait, time.Sleep) }()
	select {
	case err := <-result:
		return err
	case <-time.After(runTimeout):
		return fmt.Errorf("the container runtime did not send the container's state to the gate hook within %s", runTimeout)
	}
}

func startsWith(args []string, option string) bool {
	return len(args) > 0 && strings.HasPrefix(args[0], option)
}

func run(state io.Reader, file string, groups []string, sysfsRoot string, waitTimeout time.Duration, sleep func(time.Duration)) error {
	c, err := read(state)
	if err != nil {
		return fmt.Errorf("read the state of the container: %w", err)
	}
	ns, err := netnamespace.Open("/proc/" + strconv.Itoa(c.PID) + "/ns/net")
	if err != nil {
		return fmt.Errorf("open the network namespace of the container: %w", err)
	}
	ns.Close() // the container's process keeps the namespace alive while the hook runs
	if startsWith(groups, EarlyOption) || startsWith(groups, BriefOption) {
		_, c.deviceFiles, _ = strings.Cut(groups[0], "=")
		groups = groups[1:]
	}
	clocks, groups := clockhold.Split(groups)
	for began := time.Now(); ; {
		// Waiting cannot help a container that already got another device's device file.
		if err := checkGroups(groups, sysfsRoot); err != nil {
			return problem.GateDeviceLost.Wrap(err)
		}
		err := c.check(ns.ID, file, sysfsRoot)
		waited := time.Since(began)
		if err == nil {
			break
		}
		if errors.Is(err, errOtherDeviceFiles) || waited >= waitTimeout {
			return err
		}
		sleep(max(pollInterval, min(waited/pollDivisor, waitTimeout-waited)))
	}
	if err := clockhold.Start(clocks, c.PID, "/dev", sysfsRoot); err != nil {
		return problem.GateDeviceLost.Wrap(err)
	}
	return nil
}

func read(state io.Reader) (*container, error) {
	limited := &io.LimitedReader{R: state, N: maxState}
	c := &container{}
	switch err := json.NewDecoder(limited).Decode(c); {
	case err != nil && limited.N == 0:
		return nil, fmt.Errorf("the state is longer than %d bytes", maxState)
	case err != nil:
		return nil, err
	case c.PID <= 0:
		return nil, fmt.Errorf("pid: %d is not a process ID", c.PID)
	}
	return c, nil
}

// check returns an error if the container, which is in netns, is not in the sandbox that the file names, or if a device
// has left that sandbox.
func (c *container) check(netns netnamespace.ID, file, sysfsRoot string) error {
	data, err := statedir.Read(file, maxPlace)
	if errors.Is(err, fs.ErrNotExist) {
		// The attach has not finished, or the devices have left the sandbox.
		return problem.GateNotAttached.Wrap(fmt.Errorf("the devices of the claim with uid %s are in no pod, or are being moved",
			strings.TrimSuffix(filepath.Base(file), Suffix)))
	}
	p := &Place{}
	if err == nil {
		err = json.Unmarshal(data, p)
	}
	if err != nil {
		return fmt.Errorf("the location of the claim's devices is not known: read %s: %w", file, err)
	}
	if p.NetNS != netns || !c.isIn(p.Sandbox) {
		err := problem.Errorf("claim %s is in use by pod %s, which has the devices in another sandbox", p.Claim, p.Pod).
			Fix("give each pod its own claim with a ResourceClaimTemplate, or make the Deployment delete the old pod " +
				"first (strategy Recreate); if this pod's own sandbox was recreated, it gets the devices once the " +
				"network driver's agent on the node is running")
		return problem.GateOtherSandbox.Wrap(err)
	}
	if c.deviceFiles != "" && c.deviceFiles != p.DeviceFiles {
		return problem.GateOtherDeviceFiles.Wrap(fmt.Errorf("claim %s: %w", p.Claim, errOtherDeviceFiles))
	}
	needed := p.Hardware
	for _, members := range p.Bonds {
		if !slices.ContainsFunc(members, func(d BusDevice) bool { return d.lost(sysfsRoot) == "" }) {
			needed = append(needed, members...)
		}
	}
	for _, d := range needed {
		if why := d.lost(sysfsRoot); why != "" {
			err := fmt.Errorf("device %s of claim %s is lost: %s; the network driver's agent on the node returns it to "+
				"the pod once the agent is running and the device has an interface", d.Name, p.Claim, why)
			return problem.GateDeviceLost.Wrap(err)
		}
	}
	return nil
}

// checkGroups returns an error if an IOMMU group no longer belongs to its device.
func checkGroups(groups []string, sysfsRoot string) error {
	for _, g := range groups {
		device, number, _ := strings.Cut(g, "=")
		link, err := os.Readlink(filepath.Join(sysfs.DeviceDir(sysfsRoot, "pci", device), "iommu_group"))
		if now := filepath.Base(link); err == nil && now != number {
			err = fmt.Errorf("its IOMMU group changed from %s to %s because the device was recreated", number, now)
		}
		if err != nil {
			return fmt.Errorf("device %s is lost: %w; containers get it again once the network driver's agent "+
				"on the node is running", device, err)
		}
	}
	return nil
}

// lost returns why the device's interface is no longer in a pod. It returns "" if the interface is in any network
// namespace but the host's, because the pod may rename it or move it into a namespace of its own.
func (d BusDevice) lost(sysfsRoot string) string {
	dir := sysfs.DeviceDir(sysfsRoot, d.Bus, d.Name)
	if why := sysfs.Linkless(dir); why != "" {
		return why
	}
	names, err := sysfs.Links(dir)
	switch {
	case err != nil:
		return err.Error()
	case len(names) > 0:
		return fmt.Sprintf("its interface %s is on the host; the device was recreated, or someone moved it there", names[0])
	}
	return ""
}

// isIn reports whether the container can belong to the sandbox. It is true if the runtime sets no sandbox annotation.
func (c *container) isIn(sandbox string) bool {
	for _, key := range sandboxAnnotations {
		if named, ok := c.Annotations[key]; ok && named != sandbox {
			return false
		}
	}
	return true
}
