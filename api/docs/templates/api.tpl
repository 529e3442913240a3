{{- /* The page: a section for each kind, with a table for its spec if users write it. */ -}}
{{- define "gvList" -}}
# API

This page lists every field that you write in the custom resources. `make generate` builds it from `api/v2alpha1`.
`kubectl explain` also describes what only the driver writes, as in `kubectl explain ndnc.status` or
`kubectl explain ndaddr.spec`.

The API server refuses an invalid value, with a message that names the field and the full rule. A PCI
identifier is written as 8086 or 0x8086, and a PCI address as 0000:03:00.1 or 03:00.1. For the fields that only the
driver writes, the limits are in `api/crds`.
{{- /* The kinds that users write come first. The others follow in alphabetical order. */ -}}
{{- $first := list "CiliumNetworkDriverNetwork" "CiliumNetworkDriverNodeConfig" "CiliumNetworkDriverClusterConfig" }}
{{ range . }}{{ $gv := . }}{{ range uniq (concat $first .SortedKinds) }}{{ template "kind" dict "version" $gv.GroupVersionString "type" ($gv.TypeForKind .) }}{{ end }}{{ end }}
{{- end -}}

{{- define "kind" }}{{ $kind := .type.Name }}{{ $resource := first (index .type.Markers "kubebuilder:resource") }}
## {{ $kind }}

`apiVersion: {{ .version }}`, {{ lower $resource.Scope }}-scoped, short name `{{ join "`, `" $resource.ShortName }}`.

{{ .type.Doc | replace "<" "&lt;" }}
{{ if not (regexMatch "(Address|GUIDBlock|PeerSet)$" $kind) }}{{ range index .type.Markers "kubebuilder:validation:XValidation" }}
Validation: {{ .Message | replace "<" "&lt;" }}.
{{ end }}{{ range .type.Members }}{{ if eq .Name "spec" }}
### {{ $kind }} spec

| Field | Type | Default | Allowed | Meaning |
|---|---|---|---|---|
{{ template "rows" dict "path" "" "members" .Type.Members }}{{ end }}{{ end }}{{ end }}
{{- end -}}

{{- /* One row for each field, followed by rows for the fields of its type. Types that are documented elsewhere on the
       page or by Kubernetes get a link instead. */ -}}
{{- define "rows" -}}
{{- $path := .path -}}
{{- range .members -}}
{{- $rendered := markdownRenderType .Type -}}
{{- $array := ternary "[]" "" (hasSuffix " array" $rendered) -}}
{{- $ours := hasPrefix "github.com/cilium/networkdriver/" .Type.Package -}}
{{- $kind := trimSuffix "Spec" .Type.Name -}}
{{- $expand := false -}}
| `{{ $path }}{{ .Name }}` | {{ $array }}
{{- if hasPrefix "object (keys:" $rendered }}map[string]string
{{- else if not $ours }}{{ regexReplaceAll `^\[(\w+)\].*` (trimSuffix " array" $rendered) "${1}" }}
{{- else if ne $kind .Type.Name }}[NodeConfig spec](#{{ lower $kind }}-spec)
{{- else if or (eq .Name "namespaceSelector") (and (eq .Name "nodeSelector") (eq $path "device.")) }}[label selector](#ciliumnetworkdriverclusterconfig-spec)
{{- else if and (eq $path "device.") (has .Name (list "macvlan" "ipvlan" "bridge" "sriov")) }}[an entry of the NodeConfig](#ciliumnetworkdrivernodeconfig-spec)
{{- else if has .Type.Name (list "Sysctls" "Features") }}map
{{- else if eq .Type.Name "AddressRange" }}{`from`, `to`}
{{- else if not .Type.Members }}string
{{- else }}object{{ $expand = true }}{{ end }} | {{ template "default" . }} | {{ template "allowed" .Markers }} | {{ template "meaning" . }} |
{{ if $expand }}{{ template "rows" dict "path" (print $path .Name $array ".") "members" .Type.Members }}{{ end }}
{{- end -}}
{{- end -}}

{{- /* A description begins with the name of its field, which the row already shows. */ -}}
{{- define "meaning" -}}
{{- $doc := regexReplaceAll (print "^" .Name `\s+((is|are)\s+)?`) .Doc "" -}}
{{- template "text" print (upper (substr 0 1 $doc)) (substr 1 -1 $doc) -}}
{{- end -}}

{{- define "default" -}}
{{- if index .Markers "kubebuilder:default" }}`{{ .Default }}`{{ else if index .Markers "required" }}required{{ end -}}
{{- end -}}

{{- define "allowed" -}}
{{- $all := list -}}
{{- /* Many fields share these formats, so the page names them without the details. */ -}}
{{- $details := `^must be (an interface name|a DNS subdomain|a label key|an IP address|one PCI identifier|a PCI address|the name of a kernel driver)([,:].*| of .*| or alternative .*)?$` -}}
{{- /* These formats imply a length. */ -}}
{{- $length := `(?:each )?at most \d+ chars; ((?:each )?(?:an IP address|one PCI|a PCI address|must be a CIDR|must be an address))` -}}
{{- $min := first (index . "kubebuilder:validation:Minimum") -}}
{{- $max := first (index . "kubebuilder:validation:Maximum") -}}
{{- if and (not (kindIs "invalid" $min)) (not (kindIs "invalid" $max)) }}{{ $all = append $all (print (int64 $min) " to " (int64 $max)) }}
{{- else if not (kindIs "invalid" $min) }}{{ $all = append $all (print (int64 $min) " or more") }}{{ end -}}
{{- with index . "kubebuilder:validation:Enum" }}{{ $all = append $all (print "`" (join "`, `" (first .)) "`") }}{{ end -}}
{{- with index . "kubebuilder:validation:MaxLength" }}{{ $all = append $all (print "at most " (first .) " chars") }}{{ end -}}
{{- range index . "kubebuilder:validation:XValidation" -}}
{{- /* A rule with a fieldPath is about that field, which a message without a subject does not name. */ -}}
{{- $field := ternary (printf "`%s`: " (trimPrefix "." .FieldPath)) "" (and (not (empty .FieldPath)) (regexMatch "^(must|is) " .Message)) -}}
{{- $all = append $all (print $field (regexReplaceAll $details .Message "${1}")) }}{{ end -}}
{{- with index . "kubebuilder:validation:MaxItems" }}{{ $all = append $all (print "at most " (first .)) }}{{ end -}}
{{- with index . "listMapKey" }}{{ $all = append $all (print "unique `" (join "`, `" .) "`") }}{{ end -}}
{{- with index . "listType" }}{{ if eq (toString (first .)) "set" }}{{ $all = append $all "unique" }}{{ end }}{{ end -}}
{{- with index . "kubebuilder:validation:items:Enum" }}{{ $all = append $all (print "each `" (join "`, `" (first .)) "`") }}{{ end -}}
{{- with index . "kubebuilder:validation:items:MaxLength" }}{{ $all = append $all (print "each at most " (first .) " chars") }}{{ end -}}
{{- range index . "kubebuilder:validation:items:XValidation" }}{{ $all = append $all (print "each " (regexReplaceAll $details .Message "${1}")) }}{{ end -}}
{{- template "text" regexReplaceAll $length (join "; " (uniq $all)) "${1}" -}}
{{- end -}}

{{- /* Escapes text for a table cell. */ -}}
{{- define "text" }}{{ . | replace "\n" " " | replace "|" "\\|" | replace "<" "&lt;" }}{{ end -}}
