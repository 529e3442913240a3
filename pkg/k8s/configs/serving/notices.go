// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

// ReasonOutsideClusterCIDRs is the reason of a node's notice that the Helm value clusterCIDRs omits an API server.
const ReasonOutsideClusterCIDRs = "OutsideClusterCIDRs"
