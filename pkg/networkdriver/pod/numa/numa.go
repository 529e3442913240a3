// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package numa warns of a container whose exclusive CPUs are on another NUMA node than its devices. Kubelet's Topology
// Manager aligns no device of a DRA driver.
package numa

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/nri/pkg/api"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/cpuset"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// claimVariable starts the variables in which dra-driver-cpu lists a claim's CPUs. Its NRI plugin may run after ours.
	claimVariable = "DRA_CPUSET_"
	// sharesPerCPU is the weight that kubelet gives a container for each CPU that it requests.
	sharesPerCPU = 1024
)

// plausibleList bounds the work for a list of CPUs, because a pod can set any variable.
var plausibleList = regexp.MustCompile(`^(\d{1,4}[-,]){0,200}\d{1,4}$`)

// PodDevice is a device of a pod that is on a known NUMA node.
type PodDevice struct {
	Row *tables.DRAAllocation
	// CDI is the CDI device by which containers list it.
	CDI  string
	Node int64
}

// Checker checks each container once, also if it restarts.
type Checker struct {
	Sysfs     string
	DevicesOf func(pod kubetypes.UID) []PodDevice
	// Remark records what is amiss with a device.
	Remark func(ctx context.Context, row *tables.DRAAllocation, reason, message string) error

	// containers maps a key to a *container, which is nil once it has been checked.
	containers sync.Map
}

type key struct {
	pod  kubetypes.UID
	name string
}

type container struct {
	spec       *api.Container
	cdiDevices []string
}

// Note remembers a new container for [Checker.Review]. It does nothing else, because the runtime is waiting.
func (c *Checker) Note(s types.Sandbox, spec *api.Container, cdiDevices []string) {
	c.containers.LoadOrStore(key{s.PodUID, spec.GetName()}, &container{spec, cdiDevices})
}

// Review checks the new containers, and forgets the pods without devices. A container stays new while its remark cannot
// be recorded.
func (c *Checker) Review(ctx context.Context) {
	for k, v := range c.containers.Range {
		if devices := c.DevicesOf(k.(key).pod); len(devices) == 0 {
			c.containers.Delete(k)
		} else if ctr, isNew := v.(*container); isNew && c.check(ctx, ctr, devices) == nil {
			c.containers.Store(k, nil)
		}
	}
}

// check accepts a container that spans several NUMA nodes if it has both CPUs and a device on each.
func (c *Checker) check(ctx context.Context, ctr *container, devices []PodDevice) error {
	cpus := exclusiveCPUs(ctr.spec)
	remote := cpus
	isAligned := true
	var places []string
	var row *tables.DRAAllocation
	for _, d := range devices {
		if cpus.IsEmpty() || !slices.Contains(ctr.cdiDevices, d.CDI) {
			continue
		}
		list, _ := sysfs.Attribute(fmt.Sprintf("%s/devices/system/node/node%d/cpulist", c.Sysfs, d.Node))
		if local, _ := cpuset.Parse(list); !local.IsEmpty() {
			remote = remote.Difference(local)
			isAligned = isAligned && !cpus.Intersection(local).IsEmpty()
			places = append(places, fmt.Sprintf("device %s is on NUMA node %d", d.Row.DeviceName, d.Node))
			if row == nil || cpus.Intersection(local).IsEmpty() {
				row = d.Row
			}
		}
	}
	if row == nil || isAligned && remote.IsEmpty() {
		return nil
	}
	return c.Remark(ctx, row, claimdevices.ReasonNUMAMisaligned, problem.Sprintf(
		"container %s has exclusive CPUs (%s) on another NUMA node than its device: %s",
		ctr.spec.GetName(), cpus, strings.Join(places, ", ")).
		Fix("request the CPUs from dra-driver-cpu in the same claim, and match resource.kubernetes.io/numaNode"))
}

// exclusiveCPUs is empty for a container in the shared pool, which has more CPUs than it requests.
func exclusiveCPUs(spec *api.Container) (cpus cpuset.CPUSet) {
	var claimed []string
	for _, variable := range spec.GetEnv() {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, claimVariable) {
			claimed = append(claimed, value)
		}
	}
	if list := strings.Join(claimed, ","); plausibleList.MatchString(list) {
		cpus, _ = cpuset.Parse(list)
		return cpus
	}
	assigned := spec.GetLinux().GetResources().GetCpu()
	cpus, _ = cpuset.Parse(assigned.GetCpus())
	if uint64(cpus.Size())*sharesPerCPU != assigned.GetShares().GetValue() {
		return cpuset.New()
	}
	return cpus
}
