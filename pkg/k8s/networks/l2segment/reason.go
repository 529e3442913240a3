// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package l2segment

// ReasonAddressesInUse is the reason of a network's condition Conflicting if the only conflict is that devices on its L2
// segment have some of its addresses from another network. Claims can still join, and agents skip those addresses. Any
// agent can write such an address, so closing the network would let one node harm all others.
const ReasonAddressesInUse = "AddressesInUse"
