{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if include "network-driver.enabled" . }}
{{- /* Argo CD has no `lookup`, but it passes the kinds that the cluster serves. */}}
{{- $served := .Capabilities.APIVersions }}
{{- $wanted := toString .Values.crds.networkDriver }}
{{- /* "make generate" copies these files from api/crds. */}}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $existing := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd.metadata.name }}
{{- $ours := include "network-driver.ownsCRD" (list $ $existing) }}
{{- /* Cilium 1.21 creates two CRDs of the same names. Helm replaces them if it is run with --take-ownership. */}}
{{- $label := "io.cilium.k8s.crd.schema.version" }}
{{- $ciliums := not (has (dig "metadata" "labels" $label "" $existing) (list "" (get $crd.metadata.labels $label))) }}
{{- if or (eq $wanted "true") (and (eq $wanted "auto") (or (not $existing) $ours $ciliums)) }}
{{- $annotations := merge (include "network-driver.keep" $ | fromYaml) (default dict $crd.metadata.annotations) }}
{{- /* If an upgrade to Cilium's own chart removes the driver, "kubectl ndev" finds here how to bring it back. */}}
{{- with $.Cilium }}
{{- with include "network-driver.inside.chart" . }}{{ $_ := set $annotations "networkdriver.cilium.io/chart" . }}{{ end }}
{{- end }}
{{- $labels := merge (include "network-driver.labels" $ | fromYaml) (default dict $crd.metadata.labels) }}
{{- /* The default of a status makes GitOps tools wait for the operator. */}}
{{- if not $.Values.operator.enabled }}
{{- $_ := unset (dig "schema" "openAPIV3Schema" "properties" "status" dict (first $crd.spec.versions)) "default" }}
{{- end }}
{{- $metadata := merge (dict "annotations" $annotations "labels" $labels) $crd.metadata }}
---
{{ toYaml (merge (dict "metadata" $metadata) $crd) }}
{{- end }}
{{- end }}
{{- /* Cilium replaces this CRD with its own, which the chart must then never overwrite. */}}
{{- $cilium := or ($served.Has "cilium.io/v2/CiliumEndpoint") ($served.Has "cilium.io/v2/CiliumIdentity") }}
{{- if and (include "network-driver.ciliumNodes" .) (not $cilium) (not (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "ciliumnodes.cilium.io")) }}
{{- $crd := .Files.Get "files/ciliumnode-crd.yaml" | fromYaml }}
{{- $annotations := merge (include "network-driver.keep" . | fromYaml) (default dict $crd.metadata.annotations) }}
{{- /*
A rollback and Flux's drift correction apply a stored manifest without these checks. A hook is no part of that manifest,
and Helm never deletes a CRD that is a hook. Argo CD stores no manifest, and would delete and recreate a hook.
*/}}
{{- if lookup "v1" "Namespace" "" "kube-system" }}
{{- $_ := set $annotations "helm.sh/hook" "pre-install,pre-upgrade" }}
{{- end }}
---
{{ toYaml (merge (dict "metadata" (merge (dict "annotations" $annotations) $crd.metadata)) $crd) }}
{{- end }}
{{- end }}
