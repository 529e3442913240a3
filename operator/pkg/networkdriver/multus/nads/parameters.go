// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"encoding/json"
	"net/netip"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/multus/convert"
)

// parameters are the claim parameters that the operator reads. A tenant can write anything into those of a template.
type parameters struct {
	network   string
	addresses []netip.Prefix
}

// read applies one item of a config. An invalid parameter counts as missing.
func (p *parameters) read(config *resourceapi.OpaqueDeviceConfiguration) {
	if config == nil {
		return
	}
	stored := struct {
		Network   string
		Addresses []string
	}{Network: p.network}
	_ = json.Unmarshal(config.Parameters.Raw, &stored)
	p.network = stored.Network
	for _, text := range stored.Addresses {
		if address, err := netip.ParsePrefix(text); err == nil && len(p.addresses) < convert.MaxStaticAddresses {
			p.addresses = append(p.addresses, address)
		}
	}
}

func parametersOf(t *template) (p parameters) {
	if t != nil {
		for _, config := range t.Spec.Spec.Devices.Config {
			p.read(config.Opaque)
		}
	}
	return p
}

func classParametersOf(class *resourceapi.DeviceClass) (p parameters) {
	for _, config := range class.Spec.Config {
		p.read(config.Opaque)
	}
	return p
}

// networkOf returns the network that a template names, or "".
func networkOf(t *template) string { return parametersOf(t).network }
