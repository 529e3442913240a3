// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
)

// Outlook says whether a new pod with the same spec would start.
type Outlook int

// The outlooks, the best first.
const (
	// Starts means that nothing is known against the new pod.
	Starts Outlook = iota
	// AfterDrain means that it starts once the PF has its new MTU, for which all pods on the PF must stop.
	AfterDrain
	// MayFail means that this depends on the pod's own routes, on the features of a NIC, or on another node.
	MayFail
	// Fails means that the new pod would be refused.
	Fails
)

// Difference is one setting in which a prepared device differs from its network, or a consequence of such settings.
type Difference struct {
	// Text is a clause about the pod. It is only for display.
	Text string
	// Topic is set if the device cannot have the network's present setting.
	Topic devicefit.Topic
	// FailsAfterReboot is true if the agent would refuse the claim when it prepares it again.
	FailsAfterReboot bool
	// Recreated is the outlook for the pod's replacement.
	Recreated Outlook
	// DependsOnPod is true if [Device.Pod] would have given a definite answer.
	DependsOnPod bool
	// LosesFixedAddress is true if the network cannot give the pod an address that the pod asks for.
	LosesFixedAddress bool
}

// List has the differences of one device.
type List []Difference

// Texts returns the text of each difference.
func (l List) Texts() (texts []string) {
	for _, d := range l {
		texts = append(texts, d.Text)
	}
	return texts
}

// FailsAfterReboot reports whether that holds for one of the differences.
func (l List) FailsAfterReboot() bool {
	return slices.ContainsFunc(l, func(d Difference) bool { return d.FailsAfterReboot })
}

// Recreated returns the worst outlook.
func (l List) Recreated() (worst Outlook) {
	for _, d := range l {
		worst = max(worst, d.Recreated)
	}
	return worst
}

const (
	noReboot  = "it will not survive a reboot of its node"
	noRestart = "a recreated pod would not start"
)

// differing returns differences that end when the pod is recreated.
func differing(texts ...string) (found List) {
	for _, text := range texts {
		found = append(found, Difference{Text: text})
	}
	return found
}

// lostAtReboot returns a difference for which the agent would refuse to prepare the claim again.
func lostAtReboot(recreated Outlook, format string, args ...any) Difference {
	d := Difference{FailsAfterReboot: true, Recreated: recreated}
	d.Text = noReboot + ", because " + fmt.Sprintf(format, args...)
	if recreated == Fails {
		d.Text += ", and " + noRestart
	}
	return d
}

// NetworkDeleted is the difference of a device whose network no longer exists.
func NetworkDeleted() Difference {
	return Difference{Text: "it has been deleted; the pod keeps its device, but " + noReboot, FailsAfterReboot: true,
		Recreated: Fails}
}
