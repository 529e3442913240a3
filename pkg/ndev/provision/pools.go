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
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

// port is a NIC as one device manager uses it.
type port struct{ poolfilter.Port }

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
	*p.Names(filter) = []string{p.NIC}
	pool := poolConfig{PoolName: name, Filter: filter, Claims: v2alpha1.ClaimsNetworkOnly}
	if p.IsParent() {
		// By default, a pool that restricts claims refuses a parent to a pod with NET_RAW. Containers have that
		// capability unless they drop it, so ordinary pods would not start.
		pool.PodCapabilities = v2alpha1.CapabilitiesNetRaw
	}
	return pool
}

// label names the NIC in a sentence.
func (p port) label() string {
	if p.NIC == v2alpha1.DefaultParent {
		return "the NIC of the default route"
	}
	return p.NIC
}

// findPool returns the pool with the name, or nil.
func findPool(spec *configSpec, name string) *poolConfig {
	if i := slices.IndexFunc(spec.Pools, func(p poolConfig) bool { return p.PoolName == name }); i >= 0 {
		return &spec.Pools[i]
	}
	return nil
}

// ensurePool returns the pool with the name, which it adds if needed.
func ensurePool(spec *configSpec, name string) *poolConfig {
	if findPool(spec, name) == nil {
		spec.Pools = append(spec.Pools, poolConfig{PoolName: name})
	}
	return findPool(spec, name)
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
		c := r.port().In(pool.Filter)
		if c >= poolfilter.Includes || c != poolfilter.Excludes && t.reportsPort(pool.PoolName, r.NIC) {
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
	physical := poolfilter.Port{Manager: devicekind.Netdev, NIC: r.NIC}
	for _, pool := range spec.Pools {
		if r.Manager != devicekind.Netdev && physical.In(pool.Filter) == poolfilter.Equals {
			return fmt.Errorf("the pool %s of %s gives %s to pods as a physical NIC; choose another NIC",
				pool.PoolName, t, r.NIC)
		}
	}
	return nil
}

func (r *request) newPoolName() string { return cmp.Or(r.Pool, r.port().poolName()) }

func (r *request) port() port { return port{poolfilter.Port{Manager: r.Manager, NIC: r.NIC}} }
