// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package podaddress reads the annotations by which a pod chooses its IP addresses and its MAC address on a network:
// NETWORK.networkdriver.cilium.io/address and NETWORK.networkdriver.cilium.io/mac.
//
// It must not import the agent's packages, which build only on Linux.
package podaddress

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	infix = ".networkdriver.cilium.io/"
	// maxValue is enough for a list of a hundred addresses. A range has no such limit.
	maxValue = 4096
)

// AddressKey returns the annotation for the IP addresses on a network.
func AddressKey(network string) string { return network + infix + "address" }

// MACKey returns the annotation for the MAC address on a network.
func MACKey(network string) string { return network + infix + "mac" }

// Address is a chosen IP address. Bits is -1 unless the annotation also has a prefix length.
type Address struct {
	Addr netip.Addr
	Bits int
}

// Choice is what a pod's annotations request on one network.
type Choice struct {
	// Addresses has at most one address of each family.
	Addresses []Address
	// MAC is in lower-case colon notation, or empty.
	MAC string
	// Keys are the annotations, in order. Err says which of them is wrong, and how to correct it.
	Keys []string
	Err  error
}

// Parse returns a pod's choices by the name of the network. An empty value chooses nothing, because Helm charts write
// one for an unset value.
func Parse(pod metav1.Object) (choices map[string]Choice) {
	annotations := pod.GetAnnotations()
	for _, key := range ownKeys(annotations) {
		network, name, _ := strings.Cut(strings.ToLower(key), infix)
		value := strings.TrimSpace(annotations[key])
		if value == "" {
			continue
		}
		if choices == nil {
			choices = map[string]Choice{}
		}
		c := choices[network]
		if err := c.read(name, value, pod.GetLabels()); err != nil && c.Err == nil {
			c.Err = fmt.Errorf("annotation %s: %w", key, err)
		}
		c.Keys = append(c.Keys, key)
		choices[network] = c
	}
	return choices
}

// ownKeys returns the keys that name a network, in order. Most pods have none, so it sorts no others.
func ownKeys(annotations map[string]string) (keys []string) {
	for key := range annotations {
		if strings.Contains(strings.ToLower(key), infix) { // The API server accepts upper case in a key.
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (c *Choice) read(name, value string, labels map[string]string) (err error) {
	switch {
	case len(value) > maxValue:
		return problem.Errorf("is longer than %d characters", maxValue).Fix("write only the address, or a range")
	case name == "address" && c.Addresses == nil:
		c.Addresses, err = chooseAddresses(value, labels)
		return err
	case name == "address":
		return problem.Errorf("is given twice").Fix("remove one")
	case name != "mac":
		return problem.Errorf("is unknown").Fix("end its name with /address or /mac")
	case c.MAC != "":
		return problem.Errorf("is given twice").Fix("remove one")
	}
	c.MAC, err = ipspec.CanonicalMAC(value)
	return err
}
