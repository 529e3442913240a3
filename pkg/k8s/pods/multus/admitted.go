// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package multus

import "cmp"

// AdmittedAnnotation holds the networks annotation as it was when the pod was created. A pod's claims never change, but
// its annotations can.
const AdmittedAnnotation = "networkdriver.cilium.io/admitted-networks"

// AllocatedAnnotation is on the pods whose claims the operator allocates in place of the scheduler. Its change from
// "false" to "true" makes kubelet try the pod again at once, and not after a minute.
const AllocatedAnnotation = "networkdriver.cilium.io/allocated"

// AdmittedNetworks returns the networks annotation from which a stored pod got its claims. A pod of release 0.4.0 or
// earlier has only the current annotation.
func AdmittedNetworks(annotations map[string]string) string {
	return cmp.Or(annotations[AdmittedAnnotation], annotations[NetworksAnnotation])
}
