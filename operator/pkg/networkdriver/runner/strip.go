// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// StripTenantMetadata is a cache transform for objects that the operator never updates from its cache. It drops the
// managed fields, and the values of other programs' annotations.
func StripTenantMetadata(object any) (any, error) {
	o, ok := object.(metav1.Object)
	if !ok {
		return object, nil
	}
	annotations := o.GetAnnotations()
	for key := range annotations {
		switch domain, _, _ := strings.Cut(key, "/"); domain {
		case "networkdriver.cilium.io", "k8s.v1.cni.cncf.io", "v1.multus-cni.io", "kubevirt.io":
		default:
			annotations[key] = ""
		}
	}
	o.SetAnnotations(annotations)
	o.SetManagedFields(nil)
	return object, nil
}
