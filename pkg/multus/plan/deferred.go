// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package plan

import (
	"crypto/rand"
	"encoding/hex"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// deferredPrefix starts the name of a generated template whose content was not known when its pod was admitted.
const deferredPrefix = multus.NamePrefix + "000000"

// PlannedAnnotation is the name that follows from the content of a deferred template.
const PlannedAnnotation = "networkdriver.cilium.io/planned-name"

// Deferred returns the claims with which a restored pod waits for its networks, or nil for a pod that was never
// admitted. Anyone can make a pod look restored, so the claims name new templates, which have no content. They come to
// exist only when the pod passes [Claims].
//
// A pod whose networks differ from the admitted ones gets nil too, because it may need other claims than it has. A copy
// can look like that, and so does a new pod to which a later webhook has added a network.
func Deferred(pod *corev1.Pod, namespace string) (claims []Claim) {
	admitted := pod.Annotations[multus.AdmittedAnnotation]
	if admitted == "" || admitted != pod.Annotations[multus.NetworksAnnotation] {
		return nil
	}
	for _, entry := range pod.Spec.ResourceClaims {
		if IsGenerated(entry) {
			var suffix [5]byte
			rand.Read(suffix[:])
			name := deferredPrefix + hex.EncodeToString(suffix[:])
			claims = append(claims, Claim{Entry: entry.Name, Template: blueprint.Template(namespace, name)})
		}
	}
	return claims
}

// TemplatesOf returns the planned templates by the names that a stored pod has for them. It omits those that no longer
// fit the pod. Deferred templates fit only if the pod has exactly the planned claims.
func (p Plan) TemplatesOf(pod *corev1.Pod) map[string]*resourceapi.ResourceClaimTemplate {
	var entries []corev1.PodResourceClaim
	for _, entry := range pod.Spec.ResourceClaims {
		if IsGenerated(entry) {
			entries = append(entries, entry)
		}
	}
	sameEntries := slices.EqualFunc(entries, p.Claims,
		func(e corev1.PodResourceClaim, c Claim) bool { return e.Name == c.Entry })
	templates := map[string]*resourceapi.ResourceClaimTemplate{}
	for i, entry := range entries {
		name := *entry.ResourceClaimTemplateName
		if j := slices.IndexFunc(p.Claims, func(c Claim) bool { return c.Template.Name == name }); j >= 0 {
			templates[name] = p.Claims[j].Template
		} else if sameEntries && strings.HasPrefix(name, deferredPrefix) {
			t := p.Claims[i].Template.DeepCopy()
			t.Annotations = map[string]string{PlannedAnnotation: t.Name}
			t.Name = name
			templates[name] = t
		}
	}
	return templates
}
