// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import "github.com/cilium/networkdriver/api/v2alpha1"

// readDHCP reads an IPAM section of the type dhcp.
func (a *attachment) readDHCP(f *fields) {
	a.spec.DHCP = &v2alpha1.NetworkDHCP{UseRoutes: true}
	f.changed("type", "the agent is the DHCP client, so the server sees other client IDs; "+
		"its default route wins only if the pod's annotation has default-route")
	f.ignore("daemonSocketPath")
	for _, requested := range f.children("request") {
		if requested.flag("skipDefault") {
			requested.changed("skipDefault", "the agent always asks for the subnet mask, the router and routes")
		}
		switch option := requested.text("option"); option {
		case "", "1", "subnet-mask", "3", "routers", "121", "classless-static-routes":
		case "33", "static-routes":
			requested.dropped("option", "the agent takes routes only from option 121")
		default:
			requested.ineffective("option", "the plugin asks for it, but gives it to no pod")
		}
	}
	for _, provided := range f.children("provide") {
		// The plugin takes an option's name or number. It uses value only if the runtime does not pass the argument.
		option, argument := provided.text("option"), provided.text("fromArg")
		provided.ignore("value")
		switch {
		case option != "host-name" && option != "12":
			provided.dropped("", "the agent cannot send the option %.64q, only host-name", option)
		case argument == "K8S_POD_NAME":
			a.spec.DHCP.SendHostname = true
			a.source.advise("A pod that sets spec.hostname sends that name to the DHCP server, instead of its own name.")
		default:
			a.spec.DHCP.SendHostname = true
			provided.changed("", "the agent sends the pod's host name; set the name that you want in spec.hostname")
		}
	}
}
