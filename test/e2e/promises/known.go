// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package promises

import "regexp"

// Situation is where a check runs.
type Situation struct {
	// Network is that of the pod that the check is about.
	Network Network
	// Beside has the other networks that have a pod on the NIC now.
	Beside []Network
}

// Failure is a broken promise that is not fixed yet.
type Failure struct {
	Description string
	Check       Check
	// When reports whether the check fails in a situation. The test fails if the check then passes.
	When func(Situation) bool
	// Symptom matches what the check reports. The test fails if it reports anything else.
	Symptom *regexp.Regexp
}

// KnownFailures lists the broken promises. Remove an entry together with its bug.
func KnownFailures() []Failure {
	return []Failure{
		{
			Description: "A subnet in the cluster's pod range cuts the pod off from those pods, and nothing says so.",
			Check:       KeepsEth0,
			When:        having(Overlap),
			Symptom:     regexp.MustCompile("^no answer from a pod of another node$"),
		},
		{
			Description: "A DHCP server's route takes the pod's traffic to other nodes, unless clusterCIDRs is set.",
			Check:       KeepsEth0,
			When:        having(GreedyLease),
			Symptom:     regexp.MustCompile("^no answer from a pod of another node$"),
		},
		{
			Description: "Without clusterCIDRs, a network with the default route is Serving, but refuses each pod.",
			Check:       StartsPod,
			When:        having(preferredRoute, routerDefault),
			Symptom:     regexp.MustCompile("FailedPrepare.*clusterCIDRs"),
		},
	}
}

func having(names ...Name) func(Situation) bool {
	return func(s Situation) bool { return s.Network.Has(names...) }
}
