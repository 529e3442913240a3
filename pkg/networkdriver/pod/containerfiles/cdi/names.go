// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package cdi implements the gate, which keeps a container that lists a claim from starting until the claim's devices
// are in its pod.
//
// Kubelet passes the runtime one CDI device for each request that a container lists, and the runtime rejects a
// container whose CDI device it cannot resolve. A claim's CDI spec file exists only while the claim's devices are in a
// sandbox, so this works even while the agent is down. The agent checks that the sandbox is the container's own. The
// spec also makes the runtime run the gate hook (package gatehook), which does the same check without the agent.
// During a slow attach, the spec comes early and the hook waits for the devices.
package cdi

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"tags.cncf.io/container-device-interface/pkg/parser"
)

// class is the CDI class of the devices. A CDI kind is "<driver name>/<class>".
const class = "claim"

// markerPrefix is the prefix of the environment variables that hold a [Marker].
const markerPrefix = "NETWORKDRIVER_CLAIM_"

// ID returns the CDI device name for one request of a claim. request may have the form "request/subrequest". Kubelet
// keeps the name while the claim is prepared, even if the claim's devices or pod change.
func ID(driver string, claim kubetypes.UID, request string) string {
	return parser.QualifiedName(vendor(driver), class, deviceName(claim, request))
}

// vendor returns the CDI vendor for a driver name. CDI requires that it starts with a letter.
func vendor(driver string) string {
	if driver != "" && '0' <= driver[0] && driver[0] <= '9' {
		return "dra." + driver
	}
	return driver
}

func deviceName(claim kubetypes.UID, request string) string {
	return string(claim) + "_" + resourceclaim.BaseRequestRef(request)
}

// Marker is an environment variable that the CDI spec adds to a container. It names the sandbox that has the claim's
// devices.
type Marker struct {
	Claim   kubetypes.UID
	Sandbox string
}

// variable returns the marker as NAME=value. Each claim of a pod gets a different name.
func (m Marker) variable() string {
	sum := sha256.Sum256([]byte(m.Claim))
	return markerPrefix + strings.ToUpper(hex.EncodeToString(sum[:6])) + "=" + string(m.Claim) + "/" + m.Sandbox
}

// addressVariable returns the name of the environment variable that lists the PCI addresses of a request's devices. For
// an extended resource, recognized by the slash in its name, the variable has the name that the SR-IOV network device
// plugin uses. For a claim, the prefix is followed by the pod's claim name and the request.
func addressVariable(podClaim, request string) string {
	name := podClaim
	if !strings.Contains(podClaim, "/") {
		name += "_" + request
	}
	return "PCIDEVICE_" + variablePart(name)
}

// variablePart converts a name for use in that of an environment variable.
func variablePart(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z':
			return r - 'a' + 'A'
		case 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
			return r
		default:
			return '_'
		}
	}, name)
}

// MarkersIn returns the markers in a container's environment. They are untrusted, because a pod can set any variable.
func MarkersIn(environment []string) []Marker {
	var markers []Marker
	for _, variable := range environment {
		if !strings.HasPrefix(variable, markerPrefix) {
			continue
		}
		_, value, _ := strings.Cut(variable, "=")
		if claim, sandbox, ok := strings.Cut(value, "/"); ok {
			markers = append(markers, Marker{kubetypes.UID(claim), sandbox})
		}
	}
	return markers
}
