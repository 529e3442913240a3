// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import "github.com/cilium/networkdriver/pkg/networkdriver/types"

// Decode implements [Manager.Decode] for a kind whose journal entry consists of its claim status data and additional
// fields. decode reads the data that both stores have. withJournalData adds the rest, and is never called for the
// untrusted claim status.
func Decode[D Extended](
	data []byte, from Store, decode func([]byte) (D, error),
	withJournalData func(D, []byte) (types.Device, error),
) (types.Device, error) {
	d, err := decode(data)
	switch {
	case err != nil:
		return nil, err
	case from == ClaimStatus:
		return d, nil
	}
	return withJournalData(d, data)
}
