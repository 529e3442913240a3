// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import "time"

const defaultsRow, featuresRow = "operator/default values", "operator/all features"

// allFeatures turns on what the chart leaves off. The NADs of team-0 stay as they are, because later rows count the
// networks.
var allFeatures = []string{
	"--network-driver-webhook-port=9443", "--network-driver-nad-namespaces=kubernetes.io/metadata.name=team-1",
	"--network-driver-map-port=9444",
}

// restart measures a new operator until it is quiet.
func (c *copies) restart(r release, flags ...string) cost {
	c.replaceOperator(r, flags...)
	return c.react(func(*copies) { time.Sleep(operatorStart) })
}

func (c *copies) runFeatureRows(add func(string, release, cost)) {
	if isSelected(defaultsRow) {
		for _, r := range releases() {
			// The chart does not bring the CRD of policies by default, but this cluster has it.
			add(defaultsRow, r, c.restart(r, "--network-driver-policies=false"))
		}
	}
	if isSelected(featuresRow) {
		defer c.useAllFeatures()()
		c.restart(releases()[0], allFeatures...) // Each measured operator then finds the same objects.
		for _, r := range releases() {
			add(featuresRow, r, c.restart(r, allFeatures...))
		}
	}
}

// useAllFeatures creates the objects that start the lazy watches of claims, except that of the device map.
func (c *copies) useAllFeatures() (undo func()) {
	const services = "/api/v1/namespaces/team-0/services"
	c.addPolicy("team-0", "all", "net-0", "{namespaceSelector: {}}")
	c.mustCreate(services, `{metadata: {name: second, annotations: {networkdriver.cilium.io/network: net-0,
		networkdriver.cilium.io/selector: "!absent"}}, spec: {clusterIP: None}}`)
	c.mustCreate(services, `{metadata: {name: balancer}, spec: {type: LoadBalancer, ports: [{port: 80}]}}`)
	c.patch(services+"/balancer/status", `{"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}}}`)
	c.addNetwork("leased", `namespaceSelector: {}, vlan: 7, dhcp: {}`)
	return func() {
		for _, path := range []string{
			policiesOf("team-0"), services + "/second", services + "/balancer", networksPath + "/leased",
		} {
			c.deleteAll(path)
		}
		c.awaitQuiet(c.operatorPID)
	}
}
