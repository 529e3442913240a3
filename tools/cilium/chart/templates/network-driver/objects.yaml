{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- include "network-driver.inside.checkImages" . }}
{{- include "network-driver.inside.checkVersion" . }}
{{- if (.Values.networkDriver).enabled }}
{{- include "network-driver.inside.checkSubchart" . }}
{{- include "network-driver.inside.checkCluster" . }}
{{- include "network-driver.inside.checkValues" . }}
{{- include "network-driver.inside" (list . "objects") }}
{{- end }}
