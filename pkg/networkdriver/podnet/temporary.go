// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// InTemporaryNetNS is [netnamespace.WithTemporary].
func (m *Mover) InTemporaryNetNS(use func(netns string) error) error {
	return netnamespace.WithTemporary(use)
}
