// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/objects/blueprint"
	"github.com/cilium/networkdriver/internal/objects/devicematch"
)

// port is a NIC as one device manager uses it.
type port struct {
	Manager string `json:"manager"`
	NIC     string `json:"nic"`
}

func (p port) isParent() bool { return p.Manager != blueprint.SRIOV && p.Manager != blueprint.Netdev }

// poolName returns the default name of the port's pool, such as macvlan-eth0.
func (p port) poolName() string {
	name := DeviceFlags()[p.Manager] + "-" + strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(p.NIC))
	return shorten(strings.TrimRight(name, "-"), 63)
}

// shorten replaces the end of a long name with a hash.
func shorten(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	hash := shortHash(name)
	return name[:limit-len(hash)] + hash
}

func shortHash(text string) string {
	hash := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", hash[:4])
}

// newPool returns a pool for the port's devices, in which claims can only join networks.
func (p port) newPool(name string) poolConfig {
	filter := &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{p.Manager}}
	*p.names(filter) = []string{p.NIC}
	pool := poolConfig{PoolName: name, Filter: filter, Claims: v2alpha1.ClaimsNetworkOnly}
	if p.isParent() {
		// By default, a pool that restricts claims refuses a parent to a pod with NET_RAW. Containers have that
		// capability unless they drop it, so ordinary pods would not start.
		pool.PodCapabilities = v2alpha1.CapabilitiesNetRaw
	}
	return pool
}

// names returns the list in which a filter names ports of this kind.
func (p port) names(f *v2alpha1.CiliumNetworkDriverDeviceFilter) *[]string {
	switch p.Manager {
	case blueprint.SRIOV:
		return &f.PfNames
	case blueprint.Netdev:
		return &f.IfNames
	}
	return &f.ParentIfNames
}

// attribute returns an attribute that only the port's devices have among those of its device manager.
func (p port) attribute() (name, value string) {
	switch {
	case p.Manager == blueprint.SRIOV:
		return "pfName", p.NIC
	case p.NIC == v2alpha1.DefaultParent:
		return "ifName", p.Manager + "-" + p.NIC
	}
	return "kernelIfName", p.NIC
}

// label names the NIC in a sentence.
func (p port) label() string {
	if p.NIC == v2alpha1.DefaultParent {
		return "the NIC of the default route"
	}
	return p.NIC
}

// coverage is what a pool's filter says about a port.
type coverage int

const (
	// excludes means that the pool has no device of the port.
	excludes coverage = iota
	// mayInclude means that the filter depends on hardware, which only the agents know.
	mayInclude
	// includes means that the pool has devices of the port, and can have others.
	includes
	// equals means that the pool has only devices of the port.
	equals
)

// coverageBy predicts the result of the agent's rules for filters.
func (p port) coverageBy(pool poolConfig) coverage {
	f := pool.Filter
	if f == nil || len(f.DeviceManagers) > 0 && !slices.Contains(f.DeviceManagers, p.Manager) {
		return excludes
	}
	byPF := len(f.PfPciAddrs)+len(f.PfDeviceIDs) > 0
	byHardware := len(f.PciAddrs)+len(f.VendorIDs)+len(f.DeviceIDs)+len(f.Drivers) > 0
	named, others := 0, 0
	for _, value := range *p.names(f) {
		if name, _, _ := devicematch.SplitVFs(value); name == p.NIC {
			named++
		} else {
			others++
		}
	}
	switch {
	case named == 0 && others > 0,
		p.Manager != blueprint.SRIOV && (byPF || len(f.PfNames) > 0),
		p.Manager == blueprint.Netdev && len(f.ParentIfNames) > 0,
		p.isParent() && (byHardware || len(f.IfNames) > 0):
		return excludes
	case named == 0 && (byPF || byHardware || len(f.IfNames) > 0):
		return mayInclude
	case named > 0 && others == 0 && len(f.DeviceManagers) == 1:
		return equals
	}
	return includes
}

// sharesManagerWith reports whether the pool asks for devices of the port's device manager, on any NIC. A filter by
// hardware or interface name does not count: its author may have meant another manager's devices.
func (p port) sharesManagerWith(pool poolConfig) bool {
	f := pool.Filter
	switch {
	case f == nil:
		return false
	case len(f.DeviceManagers) > 0:
		return slices.Contains(f.DeviceManagers, p.Manager)
	}
	return p.Manager == blueprint.SRIOV && len(f.PfNames)+len(f.PfPciAddrs)+len(f.PfDeviceIDs) > 0
}

// findPool returns the pool with the name, or nil.
func findPool(spec *configSpec, name string) *poolConfig {
	if i := slices.IndexFunc(spec.Pools, func(p poolConfig) bool { return p.PoolName == name }); i >= 0 {
		return &spec.Pools[i]
	}
	return nil
}

// choosePool returns the name of the pool that the network uses in a config. The config may not have that pool yet.
func (r *request) choosePool(t *target) (string, error) {
	if earlier := t.uses[r.Name]; earlier != nil && earlier.port == r.port() {
		return earlier.Pool, nil
	}
	if err := r.checkStaysOnHost(t, t.seen); err != nil {
		return "", err
	}
	var pools []string
	for _, pool := range t.seen.Pools {
		if c := r.port().coverageBy(pool); c >= includes || c == mayInclude && t.reportsPort(pool.PoolName, r.NIC) {
			pools = append(pools, pool.PoolName)
		}
	}
	name := r.newPoolName()
	switch {
	case len(pools) == 0 && findPool(t.seen, name) != nil:
		return "", fmt.Errorf("%s has a pool %s for other devices; name the new pool with --pool", t, name)
	case len(pools) == 0:
		return name, nil
	case len(pools) == 1 && r.Pool == "":
		name = pools[0]
	case !slices.Contains(pools, r.Pool):
		return "", fmt.Errorf("%s has the devices of %s in these pools: %s; choose one with --pool",
			t, r.NIC, strings.Join(pools, ", "))
	}
	if findPool(t.seen, name).Mode == v2alpha1.ModeAllocateOnly {
		return "", fmt.Errorf("the pool %s of %s leaves the devices of %s to a CNI plugin; change its mode to %s",
			name, t, r.NIC, v2alpha1.ModeAttach)
	}
	return name, nil
}

// checkStaysOnHost refuses a parent or a PF that a pool moves into pods. That pool would lose its device.
func (r *request) checkStaysOnHost(t *target, spec *configSpec) error {
	for _, pool := range spec.Pools {
		if r.Manager != blueprint.Netdev && (port{blueprint.Netdev, r.NIC}).coverageBy(pool) == equals {
			return fmt.Errorf("the pool %s of %s gives %s to pods as a physical NIC; choose another NIC",
				pool.PoolName, t, r.NIC)
		}
	}
	return nil
}

func (r *request) newPoolName() string { return cmp.Or(r.Pool, r.port().poolName()) }

func (r *request) port() port { return port{r.Manager, r.NIC} }
