// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

// ReasonOutsideClusterCIDRs is the reason of a node's notice that the Helm value clusterCIDRs omits an API server.
const ReasonOutsideClusterCIDRs = "OutsideClusterCIDRs"

// ReasonJournalUnwritable is the reason of an agent that is not ready, because it cannot record a new pod's devices.
const ReasonJournalUnwritable = "JournalUnwritable"
