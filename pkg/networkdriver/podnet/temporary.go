// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"github.com/cilium/networkdriver/pkg/kernel/tempns"
)

// InTemporaryNetNS is [tempns.With].
func (m *Mover) InTemporaryNetNS(use func(netns string) error) error { return tempns.With(use) }
