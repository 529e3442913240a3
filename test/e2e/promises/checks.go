// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package promises

// Check is a part of a promise.
type Check string

// A restart or a kill of the agent changes nothing that a user sees.
const (
	RestartKeepsTraffic  Check = "a restart keeps the pod's interfaces and traffic"
	RestartKeepsClaim    Check = "a restart leaves the claim's status alone"
	RestartCausesNoEvent Check = "a restart gives the pod no event"
	RestartKeepsCounters Check = "a restart counts no drop again"
	// LostJournalKeepsTraffic holds after the journal and its backup are gone.
	LostJournalKeepsTraffic Check = "an agent without its journal keeps the pod's interfaces and traffic"
)

// The other network's coming and going takes nothing from the pod.
const (
	OtherKeepsTraffic Check = "another network leaves the pod's interfaces and traffic alone"
	ReceivesVLANs     Check = "a pod with allowSpoofing receives its VLANs"
	AnswersForItself  Check = "each of a pod's two networks answers only for its own address"
)

// The pod keeps its paths through eth0, and the node keeps its own connections.
const (
	KeepsEth0           Check = "the pod keeps its paths through eth0"
	HostKeepsAddress    Check = "no container starts with the address of a running host"
	NodeKeepsConnection Check = "the node keeps its connection to a host on the LAN"
)

// The address of a Service works beside every other setting, or an event says why it cannot.
const (
	ServiceAnswers   Check = "the pod answers for the address of its Service"
	ServiceIsRefused Check = "an event refuses an address that cannot work"
)

// A packet that the driver drops is counted, with a cause that a user can see.
const (
	DropsAreCounted    Check = "the metric counts the drops in the pod"
	ForgeryIsShown     Check = "kubectl ndev pod shows dropped forgeries"
	PolicyIsShown      Check = "kubectl ndev pod shows the policy that drops packets"
	LimitIsShown       Check = "kubectl ndev pod shows the drops of a limit"
	ParentDropsCounted Check = "a metric counts the tagged frames that the parent drops"
)

// A change that the manual calls live reaches the kernel, or the claim says why not.
const (
	LimitIsLive  Check = "a changed limit reaches the running pod"
	PolicyIsLive Check = "a changed policy reaches the running pod"
)

// A Serving network starts a permitted pod while a device and an address are free. After the last pod, the node is as
// it was.
const (
	StartsPod      Check = "a Serving network starts a pod"
	PodGetsNetwork Check = "the pod gets what its network says"
	NodeIsRestored Check = "after the last pod, the node is as it was"
)
