// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// TestSLAAC runs a server that gets its IPv6 address from dnsmasq's advertisements, beside a DHCP lease.
func TestSLAAC(t *testing.T) {
	chartOnNamespaces(t, 1, "networkPolicy.enabled=true").runSLAAC("--macvlan " + lab.Uplink)
}

// TestSLAACOnNode does that with ipvlan, whose pods all have the NIC's MAC address.
func TestSLAACOnNode(t *testing.T) {
	startOnRelease(t, "networkPolicy.enabled=true").runSLAAC("--ipvlan " + lab.Uplink)
}

// slaacPod is a pod that fails unless it can bind its IPv6 address at once.
const slaacPod = `apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {app: %[1]s}}
spec:
  restartPolicy: %[2]s
  nodeSelector: {kubernetes.io/hostname: %[3]s}
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: six, resourceClaimTemplateName: six}]
  containers:
  - name: app
    image: %[4]s
    command: [sh, -c, 'exec busybox httpd -f -h /etc -p "[$(ip -6 address show dev six | grep -o -m 1 "2001:[0-9a-f:]*")]:80"']
    resources: {claims: [{name: six}]}
`

func (e *T) runSLAAC(device string) {
	const first, second, router = "2001:db8:a::", "2001:db8:b::", "1/64 dev br-uplink"
	e.onNode(e.node, "ip link set "+lab.Uplink+" up")
	// A node that took the router's default route would make the uplink its own NIC.
	for _, n := range e.nodes {
		const acceptRA = "echo %d | tee /proc/sys/net/ipv6/conf/*/accept_ra"
		e.onNode(n, fmt.Sprintf(acceptRA, 0))
		e.atEnd(func() { e.onNode(n, fmt.Sprintf(acceptRA, 1)) })
	}
	// The router would otherwise get an address from its own advertisement, and never deprecate that prefix.
	require.NoError(e, testenv.Command(e, e.NetNS(), "sh", "-c", "echo 0 > /proc/sys/net/ipv6/conf/br-uplink/accept_ra").Run())
	server, err := e.StartDHCPServer(e.TempDir(), "--no-ping", "--dhcp-option=option:dns-server,10.77.9.53",
		"--enable-ra", "--dhcp-range=::,constructor:br-uplink,ra-only")
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.mustShell("kubectl ndev create six --slaac --dhcp " + device)
	e.atEnd(func() {
		e.mustShell("kubectl delete --ignore-not-found service/db multi-policy/from-client pod/db pod/client pod/other")
		e.retryShell("kubectl ndev delete six")
	})
	e.mustShell(`kubectl patch ndnet six --type merge -p '{"spec": {"addressReuse": {"mode": "PodName"}}}'`)
	start := func(name, restartPolicy string) {
		e.mustShell(applying(fmt.Sprintf(slaacPod, name, restartPolicy, e.node.Name(), lab.TestImage)))
	}
	start("db", "Never")
	e.waitForCause("db", "no IPv6 router has answered", "check that a router sends advertisements")

	testenv.IP(e, e.NetNS(), "address add "+first+router, "address add 2001:db8:ffff::1/128 dev lo")
	defer testenv.IP(e, e.NetNS(), "address flush dev br-uplink to 2001:db8::/32", "address flush dev lo to 2001:db8::/32")
	start("client", "Always")
	start("other", "Never")
	e.waitRunning("db", "client", "other")
	require.NotRegexp(e, `Failed(Attach)?:`, strings.Join(e.events("other"), "\n"), "a Job starts at its first attempt")
	address := e.waitAdvertised("db", first)
	require.Regexp(e, `(?s)Addresses: +DHCP, SLAAC\nDNS servers: +10\.77\.9\.53\n.*`+address, e.mustShell("kubectl ndev describe six"))
	e.mustShell(applying(`{apiVersion: v1, kind: Service, spec: {clusterIP: None, ipFamilyPolicy: SingleStack, ipFamilies: [IPv6]},
  metadata: {name: db,
  annotations: {networkdriver.cilium.io/network: six, networkdriver.cilium.io/selector: app=db}}}
`))
	isServed := func(address string) {
		e.eventually("the endpoint "+address, func() string {
			out := e.mustShell("kubectl get endpointslices -l kubernetes.io/service-name=db -o jsonpath={..addresses}")
			return problemIf(strings.TrimSpace(out) != `["`+address+`"]`, out)
		})
		e.waitReachable("client", address)
	}
	isServed(address)
	e.waitInPod("client", "echo | busybox nc -w 2 "+address+" 80")
	e.eventually("a reply through the router", func() string {
		out, err := testenv.Command(e, e.NetNS(), e.Busybox(), "ping", "-c", "1", "-W", "1", "-I", "2001:db8:ffff::1", address).CombinedOutput()
		return problemIf(err != nil, string(out))
	})
	require.NotContains(e, e.mustInPod("db", "ip route get 2001:db8:ffff::1 2>&1 || true"), "dev six")

	e.waitReachable("other", address)
	e.applyPolicy("from-client", "six", "ingress: [{from: [{podSelector: {matchLabels: {app: client}}}]}]")
	e.waitInPod("other", "! ping -c 1 -W 1 "+address)
	isServed(address)

	e.deletePods("db")
	start("db", "Always")
	e.waitRunning("db")
	require.Equal(e, address, e.waitAdvertised("db", first), "with address reuse")

	testenv.IP(e, e.NetNS(), "address delete "+first+router, "address add "+second+router)
	address = e.waitAdvertised("db", second)
	e.waitAdvertised("client", second)
	e.waitAdvertised("other", second)
	isServed(address)
	e.requireUnreachable("other", address)
}

// waitAdvertised returns the only IPv6 address in a pod's claim, once that is in the /64.
func (e *T) waitAdvertised(pod, prefix string) (address string) {
	e.Helper()
	e.eventually("an address of "+prefix+" in the claim of "+pod, func() string {
		devices := e.claimOf(pod).Status.Devices
		if len(devices) == 0 || devices[0].NetworkData == nil {
			return "the claim has no interface"
		}
		ips := slices.DeleteFunc(devices[0].NetworkData.IPs, func(ip string) bool { return !strings.Contains(ip, ":") })
		if len(ips) != 1 || netip.MustParsePrefix(ips[0]).Masked().Addr().String() != prefix {
			return fmt.Sprint(ips)
		}
		address = withoutLengths(ips)[0]
		return ""
	})
	return address
}
