// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

// PolicyChanged reports that the network policy of interfaces in a namespace may be outdated. "" stands for all.
func (m *Manager) PolicyChanged(namespace string) {
	rows, _ := m.Executor.Rows()
	for _, row := range rows {
		if namespace == "" || row.ClaimNamespace == namespace {
			for _, key := range keysOf(row, rows) {
				m.enqueue(key, nil)
			}
		}
	}
}
