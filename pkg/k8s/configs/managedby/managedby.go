// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package managedby says who would revert a change to one of the driver's objects.
package managedby

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// NAD is the owner of the networks that the operator writes.
const NAD = "a NetworkAttachmentDefinition"

// Of names the program that would revert a change to the object, or returns "".
func Of(object metav1.Object) string {
	tool := Tool(object)
	controller := metav1.GetControllerOf(object)
	switch {
	case tool != "":
		return tool
	case object.GetLabels()[v2alpha1.LiveNADLabel] != "":
		return NAD
	case controller != nil:
		return controller.Kind + " " + controller.Name
	}
	return ""
}

// sourceTool is an annotation that exists only in a reader's memory.
const sourceTool = "networkdriver.cilium.io/source-tool"

// NoteSource lets [Tool] answer for a generated object as for the object from which it is generated.
func NoteSource(generated *metav1.ObjectMeta, source metav1.Object) {
	metav1.SetMetaDataAnnotation(generated, sourceTool, Tool(source))
}

// Tool names the program that applies the object from a file, or returns "".
func Tool(object metav1.Object) string {
	has := func(keys ...string) bool {
		return slices.ContainsFunc(keys, func(key string) bool {
			return object.GetLabels()[key] != "" || object.GetAnnotations()[key] != ""
		})
	}
	// With its default tracking, Argo CD 2 sets only the label app.kubernetes.io/instance, which anyone may use.
	writtenByArgo := slices.ContainsFunc(object.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
		return strings.HasPrefix(e.Manager, "argocd")
	})
	switch {
	case has("kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"):
		return "Flux"
	case has("argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"), writtenByArgo:
		return "Argo CD"
	case has("meta.helm.sh/release-name"), object.GetLabels()["app.kubernetes.io/managed-by"] == "Helm":
		return "Helm"
	}
	return object.GetAnnotations()[sourceTool]
}

// IsApplied reports whether the object comes from a file, by client-side or server-side apply.
func IsApplied(object metav1.Object) bool {
	return object.GetAnnotations()[corev1.LastAppliedConfigAnnotation] != "" ||
		slices.ContainsFunc(object.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
			return e.Operation == metav1.ManagedFieldsOperationApply && e.Subresource == ""
		})
}

// KeepBesideNAD returns spec with the allowChosenMAC and keepOnEth0 of from. NADs can use an administrator's network
// whatever these fields say. The operator's own networks cannot have them, because any tenant can join those.
func KeepBesideNAD(spec, from v2alpha1.CiliumNetworkDriverNetworkSpec) v2alpha1.CiliumNetworkDriverNetworkSpec {
	spec.AllowChosenMAC = from.AllowChosenMAC
	spec.KeepOnEth0 = from.KeepOnEth0
	return spec
}
