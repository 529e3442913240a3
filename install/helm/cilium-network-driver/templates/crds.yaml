{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of Cilium */ -}}
{{- if include "network-driver.enabled" . }}
{{- /* "make generate" copies these files from api/crds. Helm keeps them, because deleting a CRD deletes its objects. */}}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $existing := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd.metadata.name }}
{{- $annotated := dig "metadata" "annotations" dict $existing }}
{{- $ours := and (eq (get $annotated "meta.helm.sh/release-name") $.Release.Name) (eq (get $annotated "meta.helm.sh/release-namespace") $.Release.Namespace) }}
{{- if or (eq (toString $.Values.crds.networkDriver) "true") (and (eq (toString $.Values.crds.networkDriver) "auto") (or (not $existing) $ours)) }}
{{- $annotations := merge (dict "helm.sh/resource-policy" "keep") (default dict $crd.metadata.annotations) }}
{{- $labels := merge (include "network-driver.labels" $ | fromYaml) (default dict $crd.metadata.labels) }}
{{- $metadata := merge (dict "annotations" $annotations "labels" $labels) $crd.metadata }}
---
{{ toYaml (merge (dict "metadata" $metadata) $crd) }}
{{- end }}
{{- end }}
{{- /* This CRD is created once and never updated, because a later Cilium installation replaces it with its own. */}}
{{- if and (include "network-driver.ciliumNodes" .) (not (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "ciliumnodes.cilium.io")) }}
{{- $crd := .Files.Get "files/ciliumnode-crd.yaml" | fromYaml }}
{{- $annotations := merge (dict "helm.sh/resource-policy" "keep") (default dict $crd.metadata.annotations) }}
---
{{ toYaml (merge (dict "metadata" (merge (dict "annotations" $annotations) $crd.metadata)) $crd) }}
{{- end }}
{{- end }}
