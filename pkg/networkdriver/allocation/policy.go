// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import "github.com/cilium/networkdriver/pkg/networkdriver/executor"

// PolicyChanged reports that the network policy of interfaces in a namespace may be outdated.
func (m *Manager) PolicyChanged(namespace string) {
	rows, _ := m.Executor.Rows()
	for _, row := range rows {
		if row.ClaimNamespace == namespace && executor.FollowsPolicy(m.Executor, row) {
			for _, key := range keysOf(row, rows) {
				m.enqueue(key, nil)
			}
		}
	}
}
